package p2p

import (
	"context"
	"time"

	"syncagent/internal/pause"
)

// signal wakes the one goroutine that waits for it. Notifications that come before it has woken up count as one, so it has to look at
// all that may have changed.
type signal chan struct{}

func newSignal() signal { return make(signal, 1) }

// notify never blocks.
func (s signal) notify() { pause.Wake(s) }

// wait waits for a notification. It returns false if ctx ends before.
func (s signal) wait(ctx context.Context) bool { return s.waitOr(ctx, nil) }

// waitOr is wait that also returns when a timer fires.
func (s signal) waitOr(ctx context.Context, timer <-chan time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-s:
	case <-timer:
	}
	return true
}
