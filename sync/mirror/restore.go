package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// restorer saves the files that a change on trial replaces, and puts them back. They are beside the journal, so that no command
// finds old files below the mirror's directory.
type restorer struct {
	site
	ledger      *ledger
	keeper      *keeper
	placer      *placer
	generations *generations
}

// clearBackup removes the previous files and the parked directories.
func (rs *restorer) clearBackup() error {
	name := rs.state.Name(layout.PrevDir)
	remember[tree.DirSettings](rs.state, goneDirsFile, nil)
	return errors.Join(rs.placer.dropParked(), rs.dir.top.ClearDir(layout.PrevDir), rs.state.With(func(d fsys.Dir) error {
		if _, err := d.Lstat(name); errors.Is(err, fs.ErrNotExist) {
			return nil // to remove it would be an error on a read-only disk
		}
		return d.RemoveAll(name)
	}))
}

// openBackup returns the previous files, or none if somebody took them away. An earlier release kept them in the root.
func (rs *restorer) openBackup() (*tree.Tree, error) {
	dir, err := tree.OpenDir(rs.dir.top.Root, layout.PrevDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = rs.state.With(func(d fsys.Dir) error {
			dir, err = d.OpenDir(rs.state.Name(layout.PrevDir))
			return err
		})
	}
	if errors.Is(err, fs.ErrNotExist) {
		dir, err = nil, nil
	}
	return tree.Of(dir), err
}

// save saves the entry at a path; false if there is none, or a directory.
func (rs *restorer) save(path string, to *tree.Tree) (bool, error) {
	info, err := rs.dir.files().Lstat(path)
	absent := errors.Is(err, fs.ErrNotExist) || tree.IsObstacle(err)
	if absent || (err == nil && info.IsDir()) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, rs.dir.files().Save(path, to, path)
}

// backUp saves every file that the change replaces or removes, and records in the journal that the change is on trial. A path
// whose file cannot be saved fails.
func (rs *restorer) backUp(p plan.Plan, files []staged) error {
	if err := rs.clearBackup(); err != nil {
		return err
	}
	dir, err := rs.state.Make(rs.state.Name(layout.PrevDir))
	if err != nil {
		return err
	}
	saved := tree.Of(dir)
	defer saved.Close()
	paths := visiblePaths(p, files)
	trial, failed := rs.j.Undos(paths), false
	for n, path := range paths {
		trial[n].Saved, err = rs.save(path, saved)
		if err == nil {
			continue
		}
		failed = true
		if general := rs.todo.fail(path, err); general != nil {
			return general
		}
	}
	if len(trial) == 0 || failed {
		return nil
	}
	if err := saved.Sync(); err != nil {
		return err
	}
	fault.Point("mirror.old-kept")
	return rs.j.Append(journal.Record{Undo: trial})
}

// takeBack rolls a change back in the middle of a pass, so its paths have to be looked at again.
func (rs *restorer) takeBack(trial []journal.Undo) error {
	err := rs.undo(trial)
	rs.keeper.conclude(err == nil) // before the next command: its copies are hard links to the files that are back
	for _, t := range trial {
		rs.todo.mark(t.Path)
	}
	return err
}

// undo rolls a change back and ends its trial.
func (rs *restorer) undo(trial []journal.Undo) (err error) {
	rs.ledger.undone()
	defer rs.holdCommands()
	edits := &editCopies{site: rs.site, board: rs.keeper.board}
	defer edits.conclude()
	if err := rs.keepEdits(trial, edits); err != nil {
		return fmt.Errorf("roll back: %w", err)
	}
	if rs.j.Summary().Generation != "" {
		err = rs.generations.rollBackSwap(trial)
	} else {
		err = rs.rollBack(trial)
	}
	if err != nil {
		return fmt.Errorf("roll back: %w", err)
	}
	return rs.clearBackup()
}

// keepEdits keeps the files that were edited or opened during a trial.
func (rs *restorer) keepEdits(trial []journal.Undo, edits *editCopies) error {
	for _, t := range trial {
		var old *plan.Base // after a crash, the file may be back already
		if t.Old != nil {
			base, err := t.Old.Base()
			if err != nil {
				return err
			}
			old = &base
		}
		edits.keepIfAble(t.Path, old)
	}
	return edits.sync()
}

// rollBack removes what the change added, and puts everything back that it replaced or removed. After a crash a part of that
// may have been done.
func (rs *restorer) rollBack(trial []journal.Undo) error {
	saved, err := rs.openBackup()
	if err != nil {
		return err
	}
	defer saved.Close()
	left, idle := layout.Set{}, layout.Set{}
	restore := func(t journal.Undo) error {
		err := rs.restore(t, saved)
		if err == nil || fsys.AffectsAll(err) {
			return err
		}
		left[t.Path] = true // one path that cannot be put back does not keep the others
		rs.o.Log.Warn("a path stays as it is while its change goes back", "dir", rs.o.Dir, "path", t.Path, "reason", err)
		return nil
	}
	for _, t := range trial { // first, since directories may be where files were
		if t.Saved {
			continue
		}
		if err := restore(t); err != nil {
			return err
		}
		for d := layout.Parent(t.Path); d != "." && rs.j.MadeDir(d); d = layout.Parent(d) {
			idle[d] = true
		}
	}
	if err := rs.placer.unpark(undoPaths(trial)); err != nil {
		return err
	}
	var kept []string
	for _, t := range trial {
		if !t.Saved {
			continue
		}
		kept = append(kept, t.Path)
		for d := layout.Parent(t.Path); d != "."; d = layout.Parent(d) {
			delete(idle, d) // it is needed
		}
	}
	for d := range idle { // what a crash left in them would be in the way
		if err := rs.dir.files().Sweep(d, false); err != nil {
			return err
		}
	}
	var o journal.Outcome
	returns := layout.NewSet(kept...)
	rs.placer.dropDirs(idle, func(path string) bool { return returns[path] }, &o)
	if err := rs.makeOldDirs(kept); err != nil {
		return err
	}
	for _, t := range trial {
		if !t.Saved {
			continue
		}
		if err := restore(t); err != nil {
			return err
		}
	}
	if err := rs.dir.files().Sync(); err != nil {
		return err
	}
	fault.Point("mirror.rolled-back")
	back := slices.Clone(trial)
	for n, t := range back {
		wasRemoved := !t.Saved && t.Old != nil && t.Old.Left == nil
		if wasRemoved && rs.o.keepsEdits() { // that is an edit, and counts
			back[n].Old = nil
		}
	}
	files, gone, err := asBefore(rs.j, back, left)
	if err != nil {
		return err
	}
	o.Gone = gone
	return rs.ledger.record(journal.Record{Decided: true, Staged: fileRecords(files)}, o, files)
}

var errLost = errors.New("its backup is lost")

// restore makes one path what it was before the change, or returns why it is not. After a crash that may have been done already.
func (rs *restorer) restore(t journal.Undo, saved *tree.Tree) error {
	i, old, kept := plan.Item{Path: t.Path}, plan.Item{Path: t.Path}, plan.Item{Path: t.Path}
	i.Base, i.HasBase = rs.j.Base(t.Path)
	if t.Old != nil {
		base, err := t.Old.Base()
		if err != nil {
			return err
		}
		old.Base, old.HasBase, kept.Base, kept.HasBase = base, true, base, true
	}
	if err := errors.Join(rs.dir.files().Observe(&i), rs.dir.files().Observe(&old), saved.Observe(&kept)); err != nil {
		return err
	}
	onlyFileIsOld := old.OnDisk.SameAsBase && !kept.OnDisk.SameAsBase
	backAlready := i.Edited() && (onlyFileIsOld || rs.hasContentOf(kept, saved))
	switch {
	case t.Saved && kept.OnDisk.Kind == plan.Absent && !old.OnDisk.SameAsBase:
		return errLost
	case t.Saved && (kept.SameFileAs(&i) || backAlready): // it was never replaced, or put back before a crash
		rs.dir.files().MarkUnsynced(layout.Parent(t.Path))
		return nil
	case rs.o.keepsEdits() && i.Edited():
		return tree.ErrChanged
	case !t.Saved && i.OnDisk.Kind == plan.Absent:
		return nil
	case !t.Saved:
		return rs.placer.removeFile(i)
	case i.OnDisk.Kind == plan.Directory:
		return tree.ErrDirInWay
	}
	temp := layout.TempBeside(t.Path)
	err := saved.Save(t.Path, rs.dir.files(), temp)
	if err == nil {
		if bad, err := rs.dir.files().Lstat(t.Path); err == nil {
			rs.dir.files().MakeNewer(temp, bad)
		}
		err = rs.placer.putInPlace(staged{item: i, temp: temp})
	}
	if err != nil {
		_ = rs.dir.files().Discard(temp) // the sweep will find it
	}
	return err
}

// hasContentOf reports whether a file has the content of its backup. On another mount that is a copy, so only the content tells a file
// that is back from an edit.
func (rs *restorer) hasContentOf(backup plan.Item, saved *tree.Tree) bool {
	if backup.OnDisk.Kind != plan.Regular {
		return false
	}
	content, err := saved.Sum(backup.Path, backup.OnDisk.Fingerprint)
	i := plan.Item{Path: backup.Path, Base: content, HasBase: true}
	return err == nil && rs.dir.files().Observe(&i) == nil && i.OnDisk.SameAsBase
}

// makeOldDirs makes the missing directories of the files that are put back.
func (rs *restorer) makeOldDirs(kept []string) error {
	unmade, err := rs.placer.makeDirsOf(kept)
	if err != nil {
		return err
	}
	for _, err := range unmade {
		if !tree.IsObstacle(err) {
			return err
		}
	}
	if err := rs.placer.restoreSettings(recall[tree.DirSettings](rs.state, goneDirsFile)); err != nil {
		return err
	}
	return rs.dir.files().Sync() // a file must not move into a directory that a power cut takes away
}

// asBefore returns the outcome of a rollback: the bases before the change, and the paths that had none. Left are those that are not back.
func asBefore(j *journal.Journal, trial []journal.Undo, left layout.Set) (files []staged, gone []journal.Gone, err error) {
	for _, t := range trial {
		b, based, err := j.BaseAfter(t, left[t.Path])
		switch {
		case err != nil:
			return nil, nil, err
		case based:
			files = append(files, inPlaceAs(t.Path, b))
		default:
			gone = append(gone, journal.Gone{Path: t.Path})
		}
	}
	return files, gone, nil
}
