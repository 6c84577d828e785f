package mirror

import (
	"fmt"
	"slices"

	"syncagent/crdtstore/fault"
	"syncagent/sync/mirror/internal/backup"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// restorer saves the files that a change on trial replaces, and puts them back.
type restorer struct {
	o           *Options
	j           *journal.Journal
	dir         *workdir
	todo        *worklist
	ledger      *ledger
	mover       *mover
	generations *generations
	state       statedir.State
}

// clearBackup removes the previous files.
func (rs *restorer) clearBackup() error { return backup.Clear(rs.dir.top, rs.state) }

// backUp saves every file that the change replaces or removes, and records in the journal that the change is on trial. A path
// whose file cannot be saved fails.
func (rs *restorer) backUp(p plan.Plan, files []staged) error {
	saved, err := backup.Make(rs.dir.top, rs.state)
	if err != nil {
		return err
	}
	defer saved.Close()
	paths := visiblePaths(p, files)
	trial, failed := rs.j.Undos(paths), false
	for n, path := range paths {
		trial[n].Saved, err = saved.Save(rs.dir.tree, path)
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
	for _, t := range trial {
		rs.todo.mark(t.Path)
	}
	return err
}

// undo rolls a change back and ends its trial.
func (rs *restorer) undo(trial []journal.Undo) (err error) {
	rs.ledger.undone()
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

// rollBack removes what the change added, and puts everything back that it replaced or removed. After a crash a part of that
// may have been done.
func (rs *restorer) rollBack(trial []journal.Undo) error {
	saved, err := backup.Open(rs.dir.top, rs.state)
	if err != nil {
		return err
	}
	defer saved.Close()
	left, idle := layout.Set{}, layout.Set{}
	to := backup.Target{
		Tree: rs.dir.tree, Journal: rs.j, KeepsEdits: rs.o.keepsEdits(), Remove: rs.mover.removeFile,
		Put: func(i plan.Item, temp string) error { return rs.mover.putInPlace(staged{item: i, temp: temp}) },
	}
	restore := func(t journal.Undo) error {
		err := saved.Restore(t, to)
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
		if err := rs.dir.tree.Sweep(d, false); err != nil {
			return err
		}
	}
	var o journal.Outcome
	rs.mover.removeDirs(idle, &o)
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
	if err := rs.dir.tree.Sync(); err != nil {
		return err
	}
	fault.Point("mirror.rolled-back")
	back := slices.Clone(trial)
	for n, t := range back {
		wasRemoved := !t.Saved && t.Old != nil && t.Old.Left == nil
		if wasRemoved && to.KeepsEdits { // that is an edit, and counts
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

// makeOldDirs makes the directories of the files that are put back.
func (rs *restorer) makeOldDirs(kept []string) error {
	unmade, err := rs.mover.makeDirsOf(kept)
	if err != nil {
		return err
	}
	for _, err := range unmade {
		if !tree.IsObstacle(err) {
			return err
		}
	}
	return rs.dir.tree.Sync() // a file must not move into a directory that a power cut takes away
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
