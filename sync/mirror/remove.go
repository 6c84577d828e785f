package mirror

import (
	"errors"
	"io/fs"
	"maps"

	"syncagent/crdtstore/fault"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// removeFiles removes files that the mirror wrote, forgets others, and removes directories that it made and that are
// empty now.
func (a *applier) removeFiles(remove, forget []plan.Item) error {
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
		err := a.mover.removeFile(i)
		if err == nil || errors.Is(err, fs.ErrNotExist) {
			gone(i)
		} else if general := a.todo.fail(i.Path, err); general != nil {
			return general
		}
	}
	fault.Point("mirror.removed")
	for _, i := range forget {
		gone(i)
	}
	a.mover.removeDirs(a.idleAbove(paths), &o)
	if err := a.dir.tree.Sync(); err != nil {
		return err
	}
	return a.ledger.record(journal.Record{}, o, nil)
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
func (a *applier) removeIdleDirs(never []string) error {
	idle := a.idleAbove(never)
	if a.todo.full {
		idle = a.j.Dirs()
		maps.DeleteFunc(idle, func(d string, _ bool) bool { return a.desired.IsDir(d) })
	}
	if len(idle) == 0 {
		return nil
	}
	var o journal.Outcome
	a.mover.removeDirs(idle, &o)
	if len(o.Unmade) == 0 {
		return nil
	}
	if err := a.dir.tree.Sync(); err != nil {
		return err
	}
	return a.ledger.record(journal.Record{}, o, nil)
}

// idleAbove returns the directories above what is gone in which nothing is wanted any more. In ModeBoth directories are
// shared as files are, even if others made them; otherwise those that the mirror made.
func (a *applier) idleAbove(gone []string) layout.Set {
	mayGo := func(d string) bool { return !a.desired.IsDir(d) && (a.o.Mode == ModeBoth || a.j.MadeDir(d)) }
	idle := layout.Set{}
	for _, p := range gone {
		for d := layout.Parent(p); d != "." && mayGo(d); d = layout.Parent(d) {
			idle[d] = true
		}
	}
	return idle
}
