package missing

import (
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/record"
)

// LookAgain has a later turn judge a path again: chunks of a value came or were lost, or a write is complete and did not fit into
// its turn.
func (l *List) LookAgain(path record.Tag) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lookAgain(path)
}

func (l *List) lookAgain(path record.Tag) {
	if !l.queued[path] {
		l.queued[path] = true
		l.again = append(l.again, path)
	}
}

// AnyAgain reports whether there is a path to judge again.
func (l *List) AnyAgain() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.again) > 0
}

// NextAgain removes and returns the next path to judge again.
func (l *List) NextAgain() (path record.Tag, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.again) == 0 {
		return path, false
	}
	path, l.again = l.again[0], l.again[1:]
	delete(l.queued, path)
	return path, true
}

// Came notes that a chunk is stored now. If that completes a value, its path is judged again.
func (l *List) Came(ref chunks.Ref, now int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, o := range l.byPath[ref.Path] {
		if slices.Contains(o.Chunks, ref.ID) {
			o.came = now
			l.noteComplete(o)
		}
	}
}

func (l *List) noteComplete(o *want) {
	if o.Chunks != nil && l.has(o.PathKey, o.Chunks...) {
		l.lookAgain(o.PathKey)
	}
}
