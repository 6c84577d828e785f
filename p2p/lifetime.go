package p2p

import (
	"sync"
	"sync/atomic"
)

// lifetime says whether a node runs, and counts the goroutines that Close waits for: those of streams, sessions and searches. It is
// safe for concurrent use.
type lifetime struct {
	began    atomic.Bool // Run was called, so the replica is there
	mu       sync.Mutex
	closed   bool
	handlers sync.WaitGroup
}

// begin calls prepare and marks the node as running. It returns false, and does neither, if the node has run or is closed.
func (l *lifetime) begin(prepare func()) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.began.Load() || l.closed {
		return false
	}
	prepare()
	l.began.Store(true)
	return true
}

func (l *lifetime) hasBegun() bool { return l.began.Load() }

// end lets no more goroutines enter. It returns false if it was called before.
func (l *lifetime) end() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	first := !l.closed
	l.closed = true
	return first
}

// enter counts a goroutine, which has to call leave. It returns false after end.
func (l *lifetime) enter() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.closed {
		l.handlers.Add(1)
	}
	return !l.closed
}

func (l *lifetime) leave() { l.handlers.Done() }
func (l *lifetime) wait()  { l.handlers.Wait() }
