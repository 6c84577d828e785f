package apply

import (
	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/record"
)

// A store that is filled from a backup or from a damaged store has nobody to ask: what the source lacks will not come.

// EndFilling ends Loop.Filling, and makes turns until nothing is left to do. Everything that is still missing is given up. The
// waiting writes that the source showed are shown without it; the others continue to wait.
func (l *Loop) EndFilling(shown func(write record.ID) bool) error {
	if err := l.CatchUp(); err != nil {
		return err
	}
	l.released = make(map[record.ID]bool)
	defer func() { l.released, l.Filling = nil, false }()
	for u := range l.unready.All() {
		if shown(u.ID) {
			l.released[u.ID] = true
			l.Wants.LookAgain(missing.Look{Path: u.Path()})
		}
	}
	if err := l.CatchUp(); err != nil {
		return err
	}
	l.Wants.GiveUpAll() // after the writes are shown, which ends the wants for the versions below them
	return l.CatchUp()
}
