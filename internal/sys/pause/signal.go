package pause

import (
	"context"
	"time"
)

// Signal wakes the one goroutine that waits for it. Notifications that arrive before it wakes count as one, so it must look at
// everything that may have changed.
type Signal chan struct{}

// NewSignal returns a Signal with no notification pending.
func NewSignal() Signal { return make(Signal, 1) }

// Notify wakes the waiting goroutine, now or at its next wait. It never blocks.
func (s Signal) Notify() { Wake(s) }

// Wait waits for a notification. It returns false if ctx ends first.
func (s Signal) Wait(ctx context.Context) bool { return s.WaitOr(ctx, nil) }

// WaitOr is like Wait, and also returns true when the timer fires.
func (s Signal) WaitOr(ctx context.Context, timer <-chan time.Time) bool {
	select {
	case <-ctx.Done():
		return false
	case <-s:
	case <-timer:
	}
	return true
}
