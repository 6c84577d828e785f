package mirror

import (
	"context"
	"errors"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
)

// A crash during a check in place, or during a rollback, leaves files live that no check has passed. The journal has all that is needed to
// take them back, so the mirror does that before it turns to its source, which may be away. For as long as such a file is live, as on a
// full disk, it starts no trigger and no run that is owed. Only a change on trial runs them, after its check.

// awaitsTakeBack reports whether the files of a change have moved, and have to go back without a verdict of the commands.
func awaitsTakeBack(j *journal.Journal) bool {
	now := j.Summary()
	return len(now.Undo) > 0 && !now.UndoLive
}

// takeBackAlone takes such a change back. If that fails, the next session meets the error again, and reports it.
func (m *Mirror) takeBackAlone(ctx context.Context, j *journal.Journal, use purpose) {
	if !awaitsTakeBack(j) {
		return
	}
	m.o.Triggers.Hold(true)
	s, err := m.openAlone(j, use)
	if err == nil {
		err = errors.Join(s.owner.check(), s.finishInterrupted(ctx))
		s.ledger.notify()
		err = errors.Join(err, m.close(s))
	}
	if err != nil {
		m.o.Log.Debug("an unchecked change cannot be taken back yet", "dir", m.o.Dir, "error", err)
	}
}

// openAlone opens a session without the source, whose desired files are those of the journal.
func (m *Mirror) openAlone(j *journal.Journal, use purpose) (*session, error) {
	s := m.newSession(j, use)
	if err := m.settings.begin(j, m.o.swaps()); err != nil {
		return nil, err
	}
	root, err := rootdir.Open(m.rootOptions(j))
	if err != nil {
		return nil, err
	}
	s.dir.attach(root, s.owner.numbers(), m.verified)
	s.desireOwn()
	return s, nil
}

// leftFiles returns the paths that a rollback could not put back.
func leftFiles(j *journal.Journal) (left []plan.Item) {
	j.EachBase(func(path string, b plan.Base) {
		if b.Left != nil {
			left = append(left, plan.Item{Path: path, Base: b, HasBase: true})
		}
	})
	return left
}

// staysHeld reports whether the commands still wait. A step may have replaced the refused files.
func (at *site) staysHeld() bool {
	if at.o.Triggers.IsHeld() {
		at.holdCommands()
	}
	return at.o.Triggers.IsHeld()
}

// holdCommands keeps the commands from starting if a refused file is live or they are postponed, and otherwise lets them start. A file
// that somebody has edited since is no longer the refused one. It reads the whole journal.
func (at *site) holdCommands() {
	holds := awaitsTakeBack(at.j) || at.postponed.isOn()
	for _, i := range leftFiles(at.j) {
		unknown := at.dir.observe(&i) != nil
		stillRemoved := i.Base.Left.IsZero() && i.OnDisk.Kind == plan.Absent
		holds = holds || unknown || stillRemoved || i.OnDisk.SameAsBase
	}
	at.o.Triggers.Hold(holds)
}
