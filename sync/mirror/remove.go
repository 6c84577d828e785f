package mirror

import (
	"errors"
	"io/fs"
	"maps"

	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// removeFiles removes files that the mirror wrote, forgets others, and removes directories that it made and that are
// empty now.
func (pl *placer) removeFiles(remove, forget []plan.Item) error {
	if len(remove)+len(forget) == 0 {
		return nil
	}
	remove, err := pl.keeper.keepRemoved(remove)
	if err != nil {
		return err
	}
	var o journal.Outcome
	var paths []string
	gone := func(i plan.Item) {
		paths = append(paths, i.Path)
		o.Gone = append(o.Gone, goneRecord(i))
	}
	for _, i := range remove {
		err := pl.removeFile(i)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			gone(i)
		} else if general := pl.todo.fail(i.Path, err); general != nil {
			return general
		}
	}
	fault.Point("mirror.removed")
	pl.ledger.noteUndone(remove)
	for _, i := range forget {
		gone(i)
	}
	pl.dropDirs(pl.idleAbove(paths), pl.desired.IsFile, &o)
	if err := pl.dir.files().Sync(); err != nil {
		return err
	}
	return pl.ledger.record(journal.Record{}, o, nil)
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
func (pl *placer) removeIdleDirs(never []string) error {
	idle := pl.idleAbove(never)
	if pl.todo.isFull() {
		idle = pl.j.Dirs()
		maps.DeleteFunc(idle, func(d string, _ bool) bool { return pl.desired.IsDir(d) })
	}
	if len(idle) == 0 {
		return nil
	}
	var o journal.Outcome
	pl.dropDirs(idle, pl.desired.IsFile, &o)
	return pl.recordUnmade(o)
}

// recordUnmade records an outcome that has only directories.
func (pl *placer) recordUnmade(o journal.Outcome) error {
	if len(o.Unmade) == 0 {
		return nil
	}
	if err := pl.dir.files().Sync(); err != nil {
		return err
	}
	return pl.ledger.record(journal.Record{}, o, nil)
}

// idleAbove returns the directories above what is gone in which nothing is wanted any more, if the mirror has made them. Others may
// belong to a package whose program does not run without them.
func (pl *placer) idleAbove(gone []string) layout.Set {
	mayGo := func(d string) bool { return !pl.desired.IsDir(d) && pl.j.MadeDir(d) }
	idle := layout.Set{}
	for _, p := range gone {
		for d := layout.Parent(p); d != "." && mayGo(d); d = layout.Parent(d) {
			idle[d] = true
		}
	}
	return idle
}
