package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"syncagent/crdtstore/fault"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// removeFiles removes files that the mirror wrote, forgets others, and removes directories that it made and that are
// empty now.
func (s *session) removeFiles(remove, forget []plan.Item) error {
	if len(remove)+len(forget) == 0 {
		return nil
	}
	var o journal.Outcome
	var paths []string
	gone := func(i plan.Item) {
		paths = append(paths, i.Path)
		o.Gone = append(o.Gone, goneRecord(i))
	}
	for _, i := range remove {
		err := s.removeFile(i)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			gone(i)
		} else if general := s.fail(i.Path, err); general != nil {
			return general
		}
	}
	fault.Point("mirror.removed")
	for _, i := range forget {
		gone(i)
	}
	s.removeDirs(s.idleAbove(paths), &o)
	if err := s.tree.Sync(); err != nil {
		return err
	}
	return s.recordOutcome(journal.Record{}, o, nil)
}

// goneRecord returns the journal's record of an item that was removed.
func goneRecord(i plan.Item) journal.Gone {
	g := journal.Gone{Path: i.Path}
	if !i.ChangedBy.IsZero() {
		g.Write = i.ChangedBy.WriteString()
	}
	return g
}

// removeIdleDirs removes empty directories: those that were made for files that never came and, in a full pass, those that could not be
// removed before because of a crash or of files of others in them.
func (s *session) removeIdleDirs(never []string) error {
	idle := s.idleAbove(never)
	if s.full {
		idle = s.j.Dirs()
		maps.DeleteFunc(idle, func(d string, _ bool) bool { return s.desired.IsDir(d) })
	}
	if len(idle) == 0 {
		return nil
	}
	var o journal.Outcome
	s.removeDirs(idle, &o)
	if len(o.Unmade) == 0 {
		return nil
	}
	if err := s.tree.Sync(); err != nil {
		return err
	}
	return s.recordOutcome(journal.Record{}, o, nil)
}

// idleAbove returns the directories above what is gone in which nothing is wanted any more. In ModeBoth directories are
// shared as files are, even if others made them; otherwise those that the mirror made.
func (s *session) idleAbove(gone []string) layout.Set {
	idle := layout.Set{}
	for _, p := range gone {
		for d := layout.Parent(p); d != "." && !s.desired.IsDir(d) && (s.m.o.Mode == ModeBoth || s.j.MadeDir(d)); d = layout.Parent(d) {
			idle[d] = true
		}
	}
	return idle
}

// removeDirs removes those of the directories that are empty.
func (s *session) removeDirs(idle layout.Set, o *journal.Outcome) {
	dirs := slices.Sorted(maps.Keys(idle))
	slices.Reverse(dirs) // children first
	for _, d := range dirs {
		gone, err := s.tree.RemoveDir(d)
		if err != nil {
			s.m.o.Log.Warn("an empty directory cannot be removed", "dir", s.m.o.Dir, "path", d, "error", err)
		}
		if gone {
			o.Unmade = append(o.Unmade, d)
		}
	}
}
