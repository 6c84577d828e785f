package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"io"

	"syncagent/crdtstore/disk"
)

// values returns what a user of the host reads, by path.
func (n *simNode) values() map[string]string { return n.valuesOf(n.store) }

func (n *simNode) valuesOf(s *Store) map[string]string {
	snap, err := s.Snapshot()
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	defer snap.Close()
	values := map[string]string{}
	err = snap.List("/", true, func(i Item) error {
		r := s.Content(&i)
		value, err := io.ReadAll(r)
		values[i.Path] = string(value)
		if err != nil {
			values[i.Path] = damagedValue
		}
		return r.Close()
	})
	if err != nil {
		n.sim.failf("%s: list: %v", n.name, err)
	}
	return values
}

// checkCopies requires that a restored backup of the host, and its rebuilt store, show what it shows. Neither has anybody to ask.
func (n *simNode) checkCopies() {
	n.drive()
	n.checkRestored()
	rows := n.disk.powerCut(1 << 30)
	rows.chunks = n.disk.chunks.powerCut(false) // no removed file comes back
	n.undeleteSlots(rows)
	rebuilt := n.openCopy(rows, &disk.Damage{})
	defer n.closeCopy(rebuilt)
	got, want := n.valuesOf(rebuilt), n.values()
	for _, path := range differing(got, want) {
		n.sim.failf("the rebuilt store of %s shows %.32q at %s, and not %.32q\n%s", n.name, got[path], path, want[path], n.describe())
	}
}

// checkRestored holds G15. Only a value that the host cannot read may differ, and then backup and restore have to fail.
func (n *simNode) checkRestored() {
	var file bytes.Buffer
	_, backupErr := n.store.Backup(context.Background(), n.key, BackupHead{}, &file, nil)
	restored := n.openCopy(newMemKV(), nil)
	defer n.closeCopy(restored)
	b, err := ReadBackup(&file)
	if err == nil {
		_, err = restored.restore(context.Background(), b, nil)
	}
	if err != nil {
		n.sim.failf("restore of %s: %v; backup: %v", n.name, err, backupErr)
	}
	restoreErr := Incomplete(b.Omitted)
	want := n.values()
	for _, path := range differing(n.valuesOf(restored), want) {
		if want[path] != damagedValue || !errors.Is(backupErr, ErrIncomplete) || restoreErr == nil {
			n.sim.failf("the restored backup of %s differs at %s; backup: %v; restore: %v\n%s", n.name, path, backupErr, restoreErr, n.describe())
		}
	}
	if err := errors.Join(backupErr, restoreErr); err != nil && !n.flipped {
		n.sim.failf("backup and restore of %s, which has no damage: %v\n%s", n.name, err, n.describe())
	}
}

// openCopy opens another store with the identity, settings and time of the host.
func (n *simNode) openCopy(rows *memKV, damage *disk.Damage) *Store {
	o := n.options(rows)
	o.Clock, o.damage = &offsetClock{testClock: &testClock{wall: n.store.clock.Milli()}}, damage
	s, err := Open(o)
	if err != nil {
		n.sim.failf("a copy of %s does not open: %v", n.name, err)
	}
	return s
}

func (n *simNode) closeCopy(s *Store) {
	if err := s.Close(); err != nil {
		n.sim.failf("a copy of %s: %v", n.name, err)
	}
}
