// Package pause keeps the names of earlier releases. The code is in internal/pause.
package pause

import (
	"context"
	"time"

	"syncagent/internal/pause"
)

// For returns true after d, or false as soon as ctx ends.
func For(ctx context.Context, d time.Duration) bool { return pause.For(ctx, d) }

// Wake wakes the receiver of a channel of size one, now or later. It never blocks.
func Wake(waiting chan<- struct{}) { pause.Wake(waiting) }
