package mirror

import (
	"slices"
	"time"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Why files stay that the source does not show.
const (
	whyLate      = "the store does not know of the version in this file: it stays until that has caught up"
	whyUnsure    = "the file was there before the mirror, and waits a few seconds for this host to sync with another one"
	whyFound     = "it is not in the store any more, and since the mirror lost its journal nobody can tell whether it was edited here"
	whyWithdrawn = "the policy no longer lets this host read it, and nobody deleted it"
)

// noteAbsent records the files that stay though the source does not show them.
func (s *session) noteAbsent(p *plan.Plan) {
	for _, i := range p.SourceBehind {
		why := whyLate
		if !i.Base.Found.IsZero() {
			why = whyUnsure
		}
		s.todo.setFailing(i.Path, why)
	}
	for _, i := range p.NotDeleted {
		s.todo.done(i.Path)
		switch {
		case i.MountChanged:
			s.todo.noteRetained(i.Path, whyMountChanged)
		case i.Absence == plan.Gone:
			s.todo.noteRetained(i.Path, whyFound)
		default:
			s.todo.noteRetained(i.Path, whyWithdrawn)
		}
	}
}

// keptExpiry receives when the first of the files expires whose removal waits. The source shows none of them, so it reports no expiry.
func (s *session) keptExpiry(planned time.Time) <-chan time.Time {
	var first time.Time
	for _, expiry := range s.keptExpiries() {
		if expiry.After(planned) && (first.IsZero() || expiry.Before(first)) {
			first = expiry
		}
	}
	if first.IsZero() {
		return nil
	}
	return time.After(time.Until(first))
}

// markKept has the next pass look at those of these files that have expired.
func (s *session) markKept() {
	for path, expiry := range s.keptExpiries() {
		if !expiry.After(time.Now()) {
			s.todo.mark(path)
		}
	}
}

// keptExpiries returns when the files with a TTL expire whose removal waits, by path.
func (s *session) keptExpiries() map[string]time.Time {
	kept, expiries := s.todo.removals(), map[string]time.Time{}
	for path, why := range s.todo.found().failing {
		if why == whyLate {
			kept[path] = true
		}
	}
	for path := range kept {
		if b, _ := s.j.Base(path); !b.Expires.IsZero() {
			expiries[path] = b.Expires
		}
	}
	return expiries
}

// Too many removals at once are held until somebody agrees, also over restarts, so the journal names them. Otherwise the files
// that are written meanwhile would make them a smaller share of all, and they would happen.

// seriesGap is the longest pause between two passes of a series.
const seriesGap = 10 * time.Second

// series is a run of passes that each remove many files. Their removals count together, because a large removal comes in several
// writes, and each of them alone may be a small share of the files.
type series struct {
	before int       // the most files that the mirror had before one of the passes
	last   time.Time // when the last one ended
}

// filesBefore returns how many files the mirror had when the series began, or 0 if it is over.
func (r *series) filesBefore() int {
	if time.Since(r.last) > seriesGap {
		return 0
	}
	return r.before
}

// note records a pass that began with a number of files. A confirmation ends the series: its removals must not count against later ones.
func (r *series) note(p *plan.Plan, files int, confirmed layout.Set) {
	removals := slices.Concat(p.RemoveFirst, p.Remove, p.Delete, p.Held)
	switch {
	case slices.ContainsFunc(removals, func(i plan.Item) bool { return i.Confirmed || confirmed[i.Path] }):
		*r = series{}
	case plan.Many(slices.DeleteFunc(removals, func(i plan.Item) bool { return i.Base.Held })):
		*r = series{files, time.Now()}
	}
}

// hold records which removals are held from now on, and which are no removals any more.
func (s *session) hold(p *plan.Plan) error {
	n := journal.Record{Freed: p.Freed}
	s.todo.hold(p)
	s.lastFiles.note(p.Emptied)
	if s.guarded { // a confirmation during the trial of this plan must know of them
		s.board.postRemovals(s.todo.removals())
	}
	for _, i := range p.Held {
		if !i.Base.Held {
			n.Held = append(n.Held, i.Path)
		}
	}
	if len(n.Held)+len(n.Freed) == 0 {
		return nil
	}
	return s.j.Append(n)
}
