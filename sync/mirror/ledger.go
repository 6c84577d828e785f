package mirror

import (
	"fmt"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// ledger records in the journal what has become of files, and keeps those changes until the triggers are notified.
type ledger struct {
	site
	board    *board
	rewrites rewrites
	loops    *loopGuard

	madePrivate map[string]formerMode // by path; nil: not loaded yet

	changes   []trigger.Change // in place, triggers not notified yet
	withholds bool             // files move for a check in place, and no trigger may learn of it
	withheld  []trigger.Change // those files
	tested    journal.StepEnd  // of the step that is under way
}

// record writes an outcome to the journal, after what is in n, and collects the changes for the triggers.
func (l *ledger) record(n journal.Record, o journal.Outcome, files []staged) error {
	return l.recordBy(l.j.Append, n, o, files)
}

func (l *ledger) recordBy(write func(journal.Record) error, n journal.Record, o journal.Outcome, files []staged) error {
	var changes []trigger.Change
	for _, f := range files {
		if !f.seen && !slices.Contains(o.Failed, f.item.Path) {
			changes = append(changes, trigger.Change{
				Path: l.o.absolute(f.item.Path), Write: f.item.Desired.Version.WriteString(),
			})
		}
	}
	for _, g := range o.Gone {
		changes = append(changes, trigger.Change{Path: l.o.absolute(g.Path), Write: g.Write})
	}
	if len(changes) > 0 { // before the journal has the files, so that nobody sees them with an earlier time
		l.board.set(func(st *Status) { st.LastChange = time.Now() })
	}
	if l.withholds {
		l.withheld, changes = append(l.withheld, changes...), nil
	}
	for _, c := range changes {
		for _, t := range l.o.Triggers.Covering(c.Path) {
			if !slices.Contains(o.Due, t) {
				o.Due = append(o.Due, t)
			}
		}
	}
	n.Done, o.More = &o, l.guarded
	if err := write(n); err != nil {
		return err
	}
	fault.Point("mirror.settled")
	var edited []plan.Item
	for _, f := range files {
		if f.temp != "" && localEdit(f.item) != "" {
			edited = append(edited, f.item)
		}
		if had := f.item.Base; !had.Expires.IsZero() && had.Hash == f.base.Hash && had.Version != f.base.Version {
			l.noteRenewedAs(f.item.Path, f.item.Desired)
		}
		l.todo.done(f.item.Path)
		if f.base.Forced.Valid && !slices.Contains(o.Failed, f.item.Path) {
			l.noteForced(f.item.Path, f.base.Forced)
		}
		l.reportLostOwner(f.item.Path, f.base.Kept)
	}
	for _, g := range o.Gone {
		l.todo.done(g.Path)
		l.dir.forgetContent(g.Path)
	}
	l.saveLeases()
	l.noteUndone(edited)
	l.notePrivate(files)
	l.changes = append(l.changes, changes...)
	return nil
}

// noteForced reports a file whose mode or owner the file system does not keep. Writing it again would not help, so it is not retried.
// A file that everybody may read, and can, is only worth a note.
func (l *ledger) noteForced(path string, has plan.Attrs) {
	if !has.Valid {
		return
	}
	mode := l.desired.Files[path].Mode
	if mode&has.Mode&0o004 != 0 && l.dir.ids == (ids{-1, -1}) {
		l.todo.noteLoose(path)
		return
	}
	l.todo.noteDrifted(path, fmt.Sprintf("the file system does not keep modes or owners: the file should have mode %04o, and has mode %04o, "+
		"owner %d and group %d; use another file system, or settings that fit its mount options", mode, has.Mode, has.UID, has.GID))
}

// notify notifies the triggers of what is in place.
func (l *ledger) notify() {
	if len(l.changes) == 0 {
		return
	}
	l.o.Triggers.Notify(l.j.Summary().Seq, l.changes)
	l.changes = nil
}

// hasChanges reports whether files have changed since the last notify.
func (l *ledger) hasChanges() bool { return len(l.changes) > 0 }

// withhold keeps the changes that follow from the triggers, until announce or dropWithheld.
func (l *ledger) withhold() { l.withholds = true }

func (l *ledger) dropWithheld() { l.withholds, l.withheld = false, nil }

// announce hands the withheld changes to the triggers, in one line with n. It leaves out the paths that were taken back.
func (l *ledger) announce(n journal.Record, back layout.Set) error {
	l.withheld = slices.DeleteFunc(l.withheld, func(c trigger.Change) bool { return back[l.o.relative(c.Path)] })
	n.Due = l.o.marksFor(l.withheld, l.j.Summary().Seq)
	if err := l.j.Append(n); err != nil {
		return err
	}
	l.changes = append(l.changes, l.withheld...)
	l.dropWithheld()
	return nil
}

// passed notes that the step under way has passed a test, and undone that it is taken back.
func (l *ledger) passed(test progress.Tests) { l.tested.Tests |= test }
func (l *ledger) undone()                    { l.tested.Undone = true }

// takeTested returns what was noted about the step under way, and begins the next one.
func (l *ledger) takeTested() journal.StepEnd {
	end := l.tested
	l.tested = journal.StepEnd{}
	return end
}
