package missing

import (
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/internal/record"
)

// Look names a path to judge again, and the version that this is about. With a zero version the newest ones are enough: a path may
// have very many.
type Look struct {
	Path    record.Tag
	Version record.Version
}

// LookAgain has a later turn judge a path again: chunks of a value came or were lost, or a write is complete and did not fit into
// its turn.
func (l *List) LookAgain(at Look) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookAgain(at)
}

func (l *List) lookAgain(at Look) {
	if !l.queued[at] {
		l.queued[at] = true
		l.again = append(l.again, at)
	}
}

// AnyAgain reports whether there is a path to judge again.
func (l *List) AnyAgain() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.again) > 0
}

// NextAgain removes and returns the next path to judge again.
func (l *List) NextAgain() (at Look, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.again) == 0 {
		return at, false
	}
	at, l.again = l.again[0], l.again[1:]
	delete(l.queued, at)
	return at, true
}

// Came notes that a chunk is stored now. If that completes a value, its path is judged again.
func (l *List) Came(ref chunks.Ref, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.byPath[ref.Path] {
		if slices.Contains(o.Chunks, ref.ID) {
			o.came = now
			l.lastChunk = now
			l.setLost(o, false)
			l.noteBacklog(o.Version, now)
			l.noteChunk(o, now)
			l.noteComplete(o)
		}
	}
}

func (l *List) noteComplete(o *want) {
	if o.Chunks != nil && l.has(o.PathKey, o.Chunks...) {
		l.lookAgain(Look{o.PathKey, o.Version})
	}
}
