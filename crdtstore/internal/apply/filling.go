package apply

import (
	"syncagent/crdtstore/internal/missing"
	"syncagent/internal/record"
)

// A store that is filled from a backup has nobody to ask: what the backup lacks will not come.

// Foresee judges the invited hosts by sightings whose blocks will follow, and makes turns until that is in force.
func (l *Loop) Foresee(seen []record.Sighting) error {
	l.foreseen, l.invitedJudged = seen, 0
	return l.CatchUp()
}

// DropBelow drops the entries of a path that are older than a version.
func (t *Turn) DropBelow(path record.Tag, v record.Version) error {
	p, err := t.path(path, true)
	if err != nil {
		return err
	}
	if _, err := t.nameOf(p); err != nil { // while something tells it
		return err
	}
	p.dirty = true
	for _, s := range p.slots {
		if s.Has() && s.Version.Compare(v) < 0 {
			if err := t.dropEntry(s); err != nil {
				return err
			}
		}
	}
	return nil
}

// EndFilling ends Loop.Filling, and makes turns until nothing is left to do. The waiting writes that the backed-up agent showed are
// shown without what they lack. The others continue to wait, and all else that is missing is given up.
func (l *Loop) EndFilling(shown func(write record.ID) bool) error {
	if err := l.CatchUp(); err != nil {
		return err
	}
	l.released = make(map[record.ID]bool)
	defer func() { l.released, l.foreseen, l.Filling = nil, nil, false }()
	for u := range l.unready.All() {
		if shown(u.ID) {
			l.released[u.ID] = true
			l.Wants.LookAgain(missing.Look{Path: u.Path()})
		}
	}
	if err := l.CatchUp(); err != nil {
		return err
	}
	l.Add(NewTask(func(t *Turn) error { t.acceptOrders(); return nil }))
	if err := l.CatchUp(); err != nil {
		return err
	}
	l.Wants.GiveUpAll(l.unready) // after the writes are shown, which ends the wants for the versions below them
	return l.CatchUp()
}
