package mirror

import (
	"context"
	"fmt"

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
