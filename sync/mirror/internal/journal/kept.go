package journal

import (
	"maps"

	"syncagent/sync/mirror/internal/plan"
)

// A file that is removed may come back: its value is restored, or a rollout is taken back. It then needs its owner and mode again.

// maxRemoved is how many removed files are remembered, so that names which come and go do not fill the journal.
const maxRemoved = 4096

// Kept returns what the file of a path keeps, or kept until it was removed.
func (j *Journal) Kept(path string) plan.Kept {
	j.mu.Lock()
	defer j.mu.Unlock()
	if b, based := j.state.base[path]; based {
		return b.Kept
	}
	return j.state.removed[path]
}

// dropBase forgets a file, except for what it keeps.
func (l *state) dropBase(path string) {
	if k := l.base[path].Kept; k != (plan.Kept{}) && len(l.removed) < maxRemoved {
		l.removed[path] = k
	}
	delete(l.base, path)
}

// onlyKept returns a new state that knows only what the files keep. They are about to come back, so maxRemoved does not apply.
func (l *state) onlyKept() *state {
	next := newState()
	maps.Copy(next.removed, l.removed)
	for path, b := range l.base {
		if b.Kept != (plan.Kept{}) {
			next.removed[path] = b.Kept
		}
	}
	return next
}
