package crdtstore

import (
	"errors"
	"fmt"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// Readers meet two kinds of damage. A damaged entry is one missing value: it is fetched again, and lists go on past it
// (apply/damaged.go). Damaged rows make the next start rebuild the store (rebuild.go).

// entryDamaged has the entry of a slot fetched again, after a reader found it damaged.
func (s *Store) entryDamaged(sl *view.Slot) {
	if sl.State != view.Lost {
		s.alarm(alarmcode.Corrupt, "a stored value is damaged; it is fetched again from the other agents")
		s.loop.Suspect(sl)
	}
}

// standIn returns the item for a slot whose entry is damaged. To leave it out would look like a delete.
func (n *Snapshot) standIn(path string, s *view.Slot) (Item, error) {
	n.s.entryDamaged(s)
	item := Item{Path: path, Version: s.Version, Author: s.Author, Entry: s.Entry}
	shown, ok, err := schema.ReadShown(n.view, path)
	item.Deleted = ok && shown.Version == s.Version && !shown.Visible
	if !item.Deleted {
		item.Damaged, item.Chunks = true, []record.ID{s.Entry}
	}
	return item, err
}

// intact turns a damaged item into an error, for callers that asked for this one value.
func intact(item Item, err error) (Item, error) {
	if err == nil && item.Damaged {
		return Item{}, errDamaged(item.Path)
	}
	return item, err
}

func errDamaged(path string) error { return fmt.Errorf("read %s: %w", path, ErrCorrupt) }

// unreadable is the content of a damaged item.
type unreadable struct{ path string }

func (u unreadable) Read([]byte) (int, error) { return 0, errDamaged(u.path) }
func (unreadable) Close() error               { return nil }

// corrupt returns the error of reading the rows of a path.
func (n *Snapshot) corrupt(path string, err error) error {
	err = fmt.Errorf("read %s: %w", path, err)
	n.s.rowsDamaged(err)
	return err
}

// rowsDamaged has the next start rebuild the store, if a reader's error says that rows are damaged.
func (s *Store) rowsDamaged(err error) {
	if errors.Is(err, ErrCorrupt) {
		s.markDamaged(err)
		if s.options.OnDamage != nil {
			s.options.OnDamage()
		}
		s.alarm(alarmcode.Corrupt, err.Error()+"; restart the agent: it rebuilds its store from all that is intact")
	}
}
