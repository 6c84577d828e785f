// Package inbox collects the changes that a watch reports while a mirror is busy, and hands on those of a write when all of them are
// there. A later change of a path replaces the one before, so an inbox never holds more changes than the prefix has paths. Nothing in
// it blocks.
package inbox

import (
	"maps"
	"sync"

	"syncagent/internal/pause"
)

// Box holds changes of type C. It is safe for concurrent use.
type Box[C any] struct {
	wake     chan struct{}
	complete func(state uint64)

	mu      sync.Mutex
	open    map[string]C // of a write that is not complete yet
	ready   map[string]C
	done    bool   // what was taken is in place, as far as it can be
	reached uint64 // see Reach
	whole   bool   // no change has come since then
}

// New returns an empty Box. It calls complete when the files have all changes up to a state of the source.
func New[C any](complete func(state uint64)) *Box[C] {
	return &Box[C]{wake: make(chan struct{}, 1), complete: complete, ready: map[string]C{}}
}

// Wakes receives when there is something to take, and after Wake.
func (b *Box[C]) Wakes() <-chan struct{} { return b.wake }

// Wake has the mirror look again, although no path has changed.
func (b *Box[C]) Wake() { pause.Wake(b.wake) }

// Put adds a change. With more, further changes of the same write follow.
func (b *Box[C]) Put(path string, c C, more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open == nil {
		b.open = map[string]C{}
	}
	b.open[path], b.whole = c, false
	b.endWrite(more)
}

// Skip is Put for a change that needs no work. It may be the last of a write whose other changes do.
func (b *Box[C]) Skip(more bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.endWrite(more)
}

func (b *Box[C]) endWrite(more bool) {
	if more || len(b.open) == 0 {
		return
	}
	maps.Copy(b.ready, b.open)
	b.open = nil
	pause.Wake(b.wake)
}

// Reach says that all changes up to a state of the source have come.
func (b *Box[C]) Reach(state uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.reached, b.whole = state, true
	b.conclude()
}

// Take empties the box.
func (b *Box[C]) Take() map[string]C {
	b.mu.Lock()
	defer b.mu.Unlock()
	ready := b.ready
	b.ready, b.done = map[string]C{}, false
	return ready
}

// Has reports whether a change has come that matches.
func (b *Box[C]) Has(matches func(path string, c C) bool) bool {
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
func (b *Box[C]) Changing() {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = false
}

// Placed says that what was taken is in place.
func (b *Box[C]) Placed() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.done = true
	b.conclude()
}

// conclude calls complete if everything up to a known state is in place.
func (b *Box[C]) conclude() {
	if b.done && b.whole && len(b.open)+len(b.ready) == 0 {
		b.complete(b.reached)
	}
}
