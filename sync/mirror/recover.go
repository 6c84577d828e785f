package mirror

import (
	"errors"
	"fmt"
	"io/fs"

	"syncagent/crdtstore/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// recovery finishes the change that a crash interrupted, before the first pass of a session.
type recovery struct{ s *session }

// run finishes what was staged when the process ended. Everything was written and synced, so the missing renames happen
// now, except in ModeBoth, where the first pass plans them again. That pass also finds what happened to the files since.
func (r recovery) run() error {
	s := r.s
	defer s.closeDirs()
	if now := s.j.Summary().Swap; now != nil {
		if err := s.generations.recoverSwap(now); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	if s.m.o.Mode == ModeBoth {
		if err := r.restoreRemoved(); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
	}
	left := s.j.Summary().Staged
	if len(left) == 0 {
		return nil
	}
	var o journal.Outcome
	var files []staged
	for _, f := range left {
		b, err := f.Base()
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		if f.Temp != "" && s.m.o.Mode != ModeBoth { // there, somebody may have edited the file since
			err = s.tree.Move(f.TempPath(), f.Path)
		}
		gone := errors.Is(err, fs.ErrNotExist) || s.m.o.Mode == ModeBoth
		if gone {
			gone, err = r.stagedIsMissing(f.Path, b)
		}
		if err == nil && !gone && f.Temp != "" && s.m.o.Mode == ModeBoth {
			gone, err = r.restoreReplaced(f)
		}
		switch {
		case gone:
		case err == nil: // renamed now, or before
			files = append(files, inPlaceAs(f.Path, b))
			continue
		case fsys.AffectsAll(err):
			return fmt.Errorf("recover: %w", err)
		default:
			s.m.o.Log.Warn("a file could not be put in place after a crash", "dir", s.m.o.Dir, "path", f.Path, "error", err)
		}
		_ = s.tree.Discard(f.TempPath()) // the sweep will find it
		o.Failed = append(o.Failed, f.Path)
	}
	if err := s.tree.Sync(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	fault.Point("mirror.recovered")
	return s.recordOutcome(journal.Record{}, o, files)
}

// stagedIsMissing reports whether a staged file is not at its path. If it is not beside it either, a power cut undid the rename.
func (r recovery) stagedIsMissing(path string, b plan.Base) (bool, error) {
	i := plan.Item{Path: path, Base: b, HasBase: true}
	err := r.s.tree.Observe(&i)
	return !i.OnDisk.SameAsBase, err
}

// If the process is killed before it has looked at what was at a path, that may be an edit which nobody has seen. Recovery puts it back.

// restoreReplaced puts back what a staged file has replaced, unless it is the file that the mirror knew. It reports whether it did.
func (r recovery) restoreReplaced(f journal.File) (bool, error) {
	s := r.s
	i := plan.Item{Path: f.TempPath()}
	i.Base, i.HasBase = s.j.Base(f.Path)
	if err := s.tree.Observe(&i); err != nil || !i.HasBase || i.OnDisk.Kind != plan.Regular || i.OnDisk.SameAsBase {
		return false, err
	}
	return true, s.tree.Move(i.Path, f.Path)
}

// restoreRemoved puts back the files that were taken away and not removed yet. The next pass decides about them again.
func (r recovery) restoreRemoved() error {
	s := r.s
	var paths []string
	s.j.EachFile(func(path string) { paths = append(paths, path) })
	for _, path := range paths {
		removed := layout.Join(layout.Parent(path), layout.RemovedName(path))
		err := s.tree.Link(removed, path) // a newer file stays; the sweep removes the other name
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			err = s.tree.Move(removed, path) // a file of another user may not get a second name
		}
		if fsys.AffectsAll(err) { // the next pass reports a directory that cannot be opened
			return err
		}
	}
	return s.tree.Sync()
}
