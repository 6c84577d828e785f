package mirrors

import (
	"syncagent/agent/internal/fleet"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// A writer that puts several paths into one write has said what belongs together, so commands need not wait for more. The exception
// is a large import or removal, which is cut into writes of up to 1,000 paths or 4 MiB. Those stay above these limits, except the last.
const (
	maxCompletePaths = 256
	maxCompleteBytes = 2 << 20
)

// writeSoFar is what a watch has reported of one write. The write may have other paths, outside the prefix.
type writeSoFar struct {
	paths int // at least
	bytes int64
}

// add takes the next change, and reports whether it is the last one of a complete write.
func (w *writeSoFar) add(f mirror.File, more bool) (complete bool) {
	w.paths = max(w.paths, int(f.Version.Index)+1)
	w.bytes += f.Size
	if more {
		return false
	}
	complete = w.paths > 1 && w.paths <= maxCompletePaths && w.bytes <= maxCompleteBytes
	*w = writeSoFar{}
	return complete
}

var _ fleet.Hurrier = (*Set)(nil)

// Hurry implements fleet.Hurrier.
func (s *Set) Hurry(list []progress.PathVersion) {
	targets := s.targetsOf(list)
	for _, one := range s.current().list {
		for _, p := range targets {
			one.hurry(p.Path, p.Version)
		}
	}
	s.services.ask(targets, true)
}

// hurry reports that somebody waits for the commands after a version of a path.
func (one *Mirror) hurry(path string, v record.Version) {
	switch {
	case one.triggers == nil:
	case one.template != nil: // its triggers know the text, which may not be rendered yet: the question comes again
		if used, text, uses := one.template.Uses(path); uses && (used.IsZero() || used.Compare(v) >= 0) {
			one.triggers.Hurry(text.WriteString())
		}
	case one.Takes(path):
		one.triggers.Hurry(v.WriteString())
	}
}
