// Package pause waits for a while or until a context ends, and wakes goroutines that wait.
package pause

import (
	"context"
	"sync"
	"time"
)

// For returns true after d, or false as soon as ctx ends.
func For(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}

// ForGroup waits at most d for a group, and reports whether it has finished. If not, a goroutine stays until it has.
func ForGroup(group *sync.WaitGroup, d time.Duration) bool {
	done := make(chan struct{})
	go func() { group.Wait(); close(done) }()
	select {
	case <-done:
		return true
	case <-time.After(d):
		return false
	}
}

// Wake wakes the receiver of a channel of size one, now or later. It never blocks.
func Wake(waiting chan<- struct{}) {
	select {
	case waiting <- struct{}{}:
	default:
	}
}
