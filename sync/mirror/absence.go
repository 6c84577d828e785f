package mirror

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/crdtstore/record"
)

// Absence says why a source does not show a version that a mirror has.
type Absence uint8

// The reasons.
const (
	Gone      Absence = iota // deleted, expired, replaced, or its author may not write any more: the file goes, too
	Late                     // the source is behind and may still show it: its store was lost, or another agent was asked
	Withdrawn                // nobody deleted it, but this host may not read the path any more
	Never                    // only of the zero version: nothing was ever written at the path
	Confirmed                // Gone, and somebody confirmed for all hosts that the file goes, however many others go with it
)

// Why files stay that the source does not show.
const (
	whyLate      = "the store does not know of the version in this file: it stays until that has caught up"
	whyFound     = "it is not in the store any more, and since the mirror lost its journal nobody can tell whether it was edited here"
	whyWithdrawn = "the policy no longer lets this host read it, and nobody deleted it"
)

// absences asks the source about the versions that files have and that it does not show any more.
func (s *session) absences(ctx context.Context, paths []string) (map[string]Absence, error) {
	versions := map[string]record.Version{}
	for _, path := range paths {
		b, based := s.j.at(path)
		if w, wanted := s.want.at(path); based && (!wanted || b.found() || w.version.Compare(b.version) < 0) {
			versions[s.want.absolute(path)] = b.version
		}
	}
	if len(versions) == 0 {
		return nil, nil
	}
	absences, err := s.m.src.Absences(ctx, versions)
	if err != nil {
		return nil, fmt.Errorf("ask for what is gone below %s: %w", s.m.o.Prefix, err)
	}
	return absences, nil
}

// keepUnexplained replaces an action that would remove a file, or take it back to an earlier version, without a reason for that.
func (i *item) keepUnexplained(a action) action {
	if i.based && i.base.found() {
		return i.decideFound(a)
	}
	back := a == write && i.based && i.have.same && i.want.version.Compare(i.base.version) < 0
	switch {
	case a != remove && !back:
		return a
	case i.absence == Late:
		return await
	case i.absence == Withdrawn:
		return retain
	}
	return a
}

// noteKept records the files that stay though the source does not show them.
func (s *session) noteKept(p *plan) {
	for _, i := range p.behind {
		s.setFailing(i.path, whyLate)
	}
	for _, i := range p.retain {
		delete(s.dirty, i.path)
		s.retained[i.path] = whyWithdrawn
		if i.absence == Gone {
			s.retained[i.path] = whyFound
		}
	}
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
func (r *series) note(p *plan, files int, confirmed set) {
	removals := slices.Concat(p.clear, p.remove, p.drop, p.held)
	switch {
	case slices.ContainsFunc(removals, func(i item) bool { return i.confirmed || confirmed[i.path] }):
		*r = series{}
	case many(slices.DeleteFunc(removals, func(i item) bool { return i.base.held })):
		*r = series{files, time.Now()}
	}
}

// hold records which removals are held from now on, and which are no removals any more.
func (s *session) hold(p *plan) error {
	n := line{Freed: p.freed}
	s.emptied = p.emptied
	for _, i := range p.emptied {
		delete(s.dirty, i.path)
		s.held[i.path] = true
	}
	for _, i := range p.held {
		delete(s.dirty, i.path)
		s.held[i.path] = true
		if !i.base.held {
			n.Held = append(n.Held, i.path)
		}
	}
	if len(n.Held)+len(n.Freed) == 0 {
		return nil
	}
	return s.j.append(n)
}
