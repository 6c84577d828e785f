package mirror

import (
	"maps"
	"sync"

	"syncagent/internal/sys/pause"
)

// inbox collects the changes that a watch reports while a mirror is busy, and hands on those of a write when all of them are there. A
// later change of a path replaces the one before, so it never holds more changes than the prefix has paths. It is safe for concurrent
// use, and never blocks.
type inbox struct {
	wake     chan struct{}
	complete func(state uint64)

	mu      sync.Mutex
	open    map[string]Change // of a write that is not complete yet
	ready   map[string]Change
	done    bool   // what was taken is in place, as far as it can be
	reached uint64 // see Reach
	whole   bool   // no change has come since then
}

// newInbox returns an empty inbox. It calls complete when the files have all changes up to a state of the source.
func newInbox(complete func(state uint64)) *inbox {
	return &inbox{wake: make(chan struct{}, 1), complete: complete, ready: map[string]Change{}}
}

// Wakes receives when there is something to take, and after Wake.
func (b *inbox) Wakes() <-chan struct{} { return b.wake }

// Wake has the mirror look again, although no path has changed.
func (b *inbox) Wake() { pause.Wake(b.wake) }

// Put adds a change. With more, further changes of the same write follow.
func (b *inbox) Put(path string, c Change, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open == nil {
		b.open = map[string]Change{}
	}
	b.open[path], b.whole = c, false
	b.endWrite(more)
}

// Skip is Put for a change that needs no work. It may be the last of a write whose other changes do.
func (b *inbox) Skip(more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.endWrite(more)
}

func (b *inbox) endWrite(more bool) {
	if more || len(b.open) == 0 {
		return
	}
	maps.Copy(b.ready, b.open)
	b.open = nil
	pause.Wake(b.wake)
}

// Reach says that all changes up to a state of the source have come.
func (b *inbox) Reach(state uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reached, b.whole = state, true
	b.conclude()
}

// Take empties the box.
func (b *inbox) Take() map[string]Change {
	b.mu.Lock()
	defer b.mu.Unlock()
	ready := b.ready
	b.ready, b.done = map[string]Change{}, false
	return ready
}

// Has reports whether a change has come that matches.
func (b *inbox) Has(matches func(path string, c Change) bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for path, c := range b.ready {
		if matches(path, c) {
			return true
		}
	}
	return false
}

// Changing says that files change until Placed is called, although nothing may have come. The box may be nil.
func (b *inbox) Changing() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = false
}

// Placed says that what was taken is in place.
func (b *inbox) Placed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = true
	b.conclude()
}

// conclude calls complete if everything up to a known state is in place.
func (b *inbox) conclude() {
	if b.done && b.whole && len(b.open)+len(b.ready) == 0 {
		b.complete(b.reached)
	}
}
