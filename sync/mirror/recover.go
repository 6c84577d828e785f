package mirror

import (
	"errors"
	"fmt"
	"io/fs"

	"syncagent/crdtstore/fault"
)

// recover finishes what was staged when the process ended. Everything was written and synced, so the missing renames happen
// now, except in ModeBoth, where the first pass plans them again. That pass also finds what happened to the files since.
func (s *session) recover() error {
	defer s.closeDirs()
	if now := s.j.now().swap; now != nil {
		if err := s.generations.recoverSwap(now); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	if s.m.o.Mode == ModeBoth {
		if err := s.restoreRemoved(); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
	}
	left := s.j.now().staged
	if len(left) == 0 {
		return nil
	}
	var o outcome
	var files []staged
	for _, f := range left {
		b, err := f.base()
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		if f.Temp != "" && s.m.o.Mode != ModeBoth { // there, somebody may have edited the file since
			err = s.tree.move(f.temp(), f.Path)
		}
		gone := errors.Is(err, fs.ErrNotExist) || s.m.o.Mode == ModeBoth
		if gone {
			gone, err = s.stagedIsMissing(f.Path, b)
		}
		if err == nil && !gone && f.Temp != "" && s.m.o.Mode == ModeBoth {
			gone, err = s.restoreReplaced(f)
		}
		switch {
		case gone:
		case err == nil: // renamed now, or before
			files = append(files, inPlaceAs(f.Path, b))
			continue
		case isGeneral(err):
			return fmt.Errorf("recover: %w", err)
		default:
			s.m.o.Log.Warn("a file could not be put in place after a crash", "dir", s.m.o.Dir, "path", f.Path, "error", err)
		}
		_ = s.tree.discard(f.temp()) // the sweep will find it
		o.Failed = append(o.Failed, f.Path)
	}
	if err := s.tree.sync(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	fault.Point("mirror.recovered")
	return s.recordOutcome(line{}, o, files)
}

// stagedIsMissing reports whether a staged file is not at its path. If it is not beside it either, a power cut undid the rename.
func (s *session) stagedIsMissing(path string, b base) (bool, error) {
	i := item{path: path, base: b, based: true}
	err := s.tree.observe(&i)
	return !i.have.same, err
}

// If the process is killed before it has looked at what was at a path, that may be an edit which nobody has seen. Recovery puts it back.

// restoreReplaced puts back what a staged file has replaced, unless it is the file that the mirror knew. It reports whether it did.
func (s *session) restoreReplaced(f stagedFile) (bool, error) {
	i := item{path: f.temp()}
	i.base, i.based = s.j.at(f.Path)
	if err := s.tree.observe(&i); err != nil || !i.based || i.have.kind != regular || i.have.same {
		return false, err
	}
	return true, s.tree.move(i.path, f.Path)
}

// restoreRemoved puts back the files that were taken away and not removed yet. The next pass decides about them again.
func (s *session) restoreRemoved() error {
	var paths []string
	s.j.eachFile(func(path string) { paths = append(paths, path) })
	for _, path := range paths {
		removed := join(parent(path), removedName(path))
		err := s.tree.link(removed, path) // a newer file stays; the sweep removes the other name
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			err = s.tree.move(removed, path) // a file of another user may not get a second name
		}
		if isGeneral(err) { // the next pass reports a directory that cannot be opened
			return err
		}
	}
	return s.tree.sync()
}
