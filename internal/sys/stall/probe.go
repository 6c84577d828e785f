package stall

import (
	"sync/atomic"
	"time"
)

// patience is how long a Probe waits. Other hosts wait three seconds for an answer.
const patience = 2 * time.Second

// Probe keeps those who ask about stalled work from hanging with it. The zero value is ready, and safe for concurrent use.
type Probe[T any] struct {
	overdue atomic.Int32 // calls that were given up and have not returned
}

// Call returns the result of look, or false if that takes too long. A system call cannot be cancelled, so look then continues in the
// background. Until it returns, further calls fail at once: each would hold another thread.
func (p *Probe[T]) Call(look func() T) (result T, ok bool) { return p.within(patience, look) }

func (p *Probe[T]) within(wait time.Duration, look func() T) (result T, ok bool) {
	if p.overdue.Load() > 0 {
		return result, false
	}
	done := make(chan T, 1)
	go func() { done <- look() }()
	select {
	case result = <-done:
		return result, true
	case <-time.After(wait):
	}
	p.overdue.Add(1)
	go func() {
		<-done
		p.overdue.Add(-1)
	}()
	return result, false
}
