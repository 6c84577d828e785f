package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"slices"

	"syncagent/crdtstore/fault"
)

// removeFiles removes files that the mirror wrote, forgets others, and removes directories that it made and that are
// empty now.
func (s *session) removeFiles(remove, forget []item) error {
	if len(remove)+len(forget) == 0 {
		return nil
	}
	var o outcome
	var paths []string
	gone := func(i item) {
		paths = append(paths, i.path)
		o.Gone = append(o.Gone, i.gone())
	}
	for _, i := range remove {
		err := s.removeFile(i)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			gone(i)
		} else if general := s.fail(i.path, err); general != nil {
			return general
		}
	}
	fault.Point("mirror.removed")
	for _, i := range forget {
		gone(i)
	}
	s.removeDirs(s.idleAbove(paths), &o)
	if err := s.tree.sync(); err != nil {
		return err
	}
	return s.recordOutcome(line{}, o, nil)
}

func (i *item) gone() goneFile {
	g := goneFile{Path: i.path}
	if !i.changed.IsZero() {
		g.Write = i.changed.WriteString()
	}
	return g
}

// removeIdleDirs removes empty directories: those that were made for files that never came and, in a full pass, those that could not be
// removed before because of a crash or of files of others in them.
func (s *session) removeIdleDirs(never []string) error {
	idle := s.idleAbove(never)
	if s.full {
		idle = s.j.dirs()
		maps.DeleteFunc(idle, func(d string, _ bool) bool { return s.want.isDir(d) })
	}
	if len(idle) == 0 {
		return nil
	}
	var o outcome
	s.removeDirs(idle, &o)
	if len(o.Unmade) == 0 {
		return nil
	}
	if err := s.tree.sync(); err != nil {
		return err
	}
	return s.recordOutcome(line{}, o, nil)
}

// idleAbove returns the directories above what is gone in which nothing is wanted any more. In ModeBoth directories are
// shared as files are, even if others made them; otherwise those that the mirror made.
func (s *session) idleAbove(gone []string) set {
	idle := set{}
	for _, p := range gone {
		for d := parent(p); d != "." && !s.want.isDir(d) && (s.m.o.Mode == ModeBoth || s.j.madeDir(d)); d = parent(d) {
			idle[d] = true
		}
	}
	return idle
}

// removeDirs removes those of the directories that are empty.
func (s *session) removeDirs(idle set, o *outcome) {
	dirs := slices.Sorted(maps.Keys(idle))
	slices.Reverse(dirs) // children first
	for _, d := range dirs {
		gone, err := s.tree.removeDir(d)
		if err != nil {
			s.m.o.Log.Warn("an empty directory cannot be removed", "dir", s.m.o.Dir, "path", d, "error", err)
		}
		if gone {
			o.Unmade = append(o.Unmade, d)
		}
	}
}
