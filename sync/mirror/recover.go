package mirror

import (
	"errors"
	"fmt"
	"io/fs"

	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// recovery finishes the change that a crash interrupted, before the first pass of a session.
type recovery struct {
	site
	ledger      *ledger
	generations *generations
}

// run finishes what was staged when the process ended. Everything was written and synced, so the missing renames happen
// now, except in ModeBoth, where the first pass plans them again. That pass also finds what happened to the files since.
func (r recovery) run() error {
	defer r.dir.closeDirs()
	if now := r.j.Summary().Swap; now != nil {
		if err := r.generations.recoverSwap(now); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	if r.o.Mode == ModeBoth {
		if err := r.restoreRemoved(); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
	}
	left := r.j.Summary().Staged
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
		if f.Temp != "" && r.o.Mode != ModeBoth { // there, somebody may have edited the file since
			err = r.dir.files().Move(f.TempPath(), f.Path)
		}
		gone := errors.Is(err, fs.ErrNotExist) || r.o.Mode == ModeBoth
		if gone {
			gone, err = r.stagedIsMissing(f.Path, b)
		}
		if err == nil && !gone && f.Temp != "" && r.o.Mode == ModeBoth {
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
			r.o.Log.Warn("a file could not be put in place after a crash", "dir", r.o.Dir, "path", f.Path, "error", err)
		}
		_ = r.dir.files().Discard(f.TempPath()) // the sweep will find it
		o.Failed = append(o.Failed, f.Path)
	}
	if err := r.dir.files().Sync(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	fault.Point("mirror.recovered")
	return r.ledger.record(journal.Record{}, o, files)
}

// stagedIsMissing reports whether a staged file is not at its path. If it is not beside it either, a power cut undid the rename.
func (r recovery) stagedIsMissing(path string, b plan.Base) (bool, error) {
	i := plan.Item{Path: path, Base: b, HasBase: true}
	err := r.dir.files().Observe(&i)
	return !i.OnDisk.SameAsBase, err
}

// If the process is killed before it has looked at what was at a path, that may be an edit which nobody has seen. Recovery puts it back.

// restoreReplaced puts back what a staged file has replaced, unless it is the file that the mirror knew. It reports whether it did.
func (r recovery) restoreReplaced(f journal.File) (bool, error) {
	i := plan.Item{Path: f.TempPath()}
	i.Base, i.HasBase = r.j.Base(f.Path)
	if err := r.dir.files().Observe(&i); err != nil || !i.HasBase || i.OnDisk.Kind != plan.Regular || i.OnDisk.SameAsBase {
		return false, err
	}
	return true, r.dir.files().Move(i.Path, f.Path)
}

// restoreRemoved puts back the files that were taken away and not removed yet. The next pass decides about them again.
func (r recovery) restoreRemoved() error {
	for _, path := range filesOf(r.j) {
		removed := layout.Join(layout.Parent(path), layout.RemovedName(path))
		err := r.dir.files().Link(removed, path) // a newer file stays; the sweep removes the other name
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			err = r.dir.files().Move(removed, path) // a file of another user may not get a second name
		}
		if fsys.AffectsAll(err) { // the next pass reports a directory that cannot be opened
			return err
		}
	}
	return r.dir.files().Sync()
}
