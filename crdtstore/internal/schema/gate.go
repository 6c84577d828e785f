package schema

import (
	"context"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
)

// gate counts the users of a database, and can hold new ones back. Any goroutine may enter and leave. One at a time may call the other methods.
type gate struct {
	left pause.Signal // early or inside may have reached zero

	mu     sync.Mutex
	inside int
	early  int           // of those, how many entered before this round
	round  uint64        // counts the calls of awaitPresent
	shut   chan struct{} // new users wait until it is closed; nil: they pass
}

// enter waits while the gate is shut. Its result is for leave.
func (g *gate) enter() (round uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for g.shut != nil {
		opened := g.shut
		g.mu.Unlock()
		<-opened
		g.mu.Lock()
	}
	g.inside++
	return g.round
}

func (g *gate) leave(round uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
	if round != g.round {
		g.early--
	}
	if round != g.round || g.shut != nil {
		g.left.Notify()
	}
}

// awaitPresent waits until all users of this moment have left. It holds nobody back.
func (g *gate) awaitPresent(ctx context.Context) error {
	g.mu.Lock()
	g.round++
	g.early = g.inside
	g.mu.Unlock()
	if !g.awaitZero(ctx, &g.early) {
		return ctx.Err()
	}
	return nil
}

// awaitZero waits until one of the counters is zero. It returns false if ctx ends first.
func (g *gate) awaitZero(ctx context.Context, counter *int) bool {
	for {
		g.mu.Lock()
		n := *counter
		g.mu.Unlock()
		if n == 0 {
			return true
		}
		if !g.left.Wait(ctx) {
			return false
		}
	}
}

const (
	// holdBack is for how long at most new users wait while others are inside. A user may be one of both: code opens views inside views.
	holdBack = 250 * time.Millisecond
	// emptyWithin is when empty gives up.
	emptyWithin = 5 * time.Second
)

// empty shuts the gate and returns true when nobody is inside. Then open must follow. If it returns false, the gate is open.
func (g *gate) empty(ctx context.Context) bool {
	for range emptyWithin / (2 * holdBack) {
		g.mu.Lock()
		g.shut = make(chan struct{})
		g.mu.Unlock()
		holding, cancel := context.WithTimeout(ctx, holdBack)
		isEmpty := g.awaitZero(holding, &g.inside)
		cancel()
		if isEmpty {
			return true
		}
		g.open()
		if !pause.For(ctx, holdBack) {
			break
		}
	}
	return false
}

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	close(g.shut)
	g.shut = nil
}
