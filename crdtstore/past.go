package crdtstore

import (
	"bytes"
	"slices"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// Deleted calls fn for every path that prefix covers and that no longer shows anything, with the version that deleted it or
// has expired. Confirmations of removals are no deleted values.
func (n *Snapshot) Deleted(prefix string, fn func(Item) error) error {
	return n.each(prefix, n.gone, n.findShown, n.deletion, fn)
}

func (n *Snapshot) gone(path string, shown schema.Shown) bool {
	return (!shown.Visible || n.judge) && !record.Confirms(path)
}

// deletion returns the version by which a path shows nothing; nil if it shows a value, or has no version.
func (n *Snapshot) deletion(l *listed) (*Item, error) {
	item, err := n.itemOf(l.path, l.slot, false)
	if err != nil || !item.Deleted || item.Version.IsZero() {
		return nil, err
	}
	return &item, nil
}

// BeforeDelete calls fn for every deleted path that prefix covers, with the last value that it had; Size -1 if that is no longer held.
// It leaves out what has expired.
func (n *Snapshot) BeforeDelete(prefix string, fn func(Item) error) error {
	findBelow := func(l *listed, above record.Version) error {
		return n.findThen(l, func(v record.Version) bool { return v.Compare(above) < 0 })
	}
	find := func(l *listed) error { return findBelow(l, l.shown.Version) }
	return n.each(prefix, n.gone, find, func(l *listed) (*Item, error) {
		deletion, err := n.deletion(l)
		if deletion == nil || !deletion.Expires.IsZero() {
			return nil, err
		}
		for l.then != nil {
			item, err := n.itemThen(l)
			switch {
			case err != nil:
				return nil, err
			case !item.Deleted:
				return &item, nil
			case !item.Expires.IsZero():
				return nil, nil
			}
			if err := findBelow(l, item.Version); err != nil { // it was deleted twice
				return nil, err
			}
		}
		return &Item{Path: l.path, Size: -1}, nil // only deletes are left
	}, fn)
}

// Changed calls fn for every path that prefix covers and that has changed since a time, with what it showed then: Deleted if
// that was nothing, or has expired since; Size -1 if the entry is no longer held. Rights are those of now.
func (n *Snapshot) Changed(prefix string, since time.Time, fn func(Item) error) error {
	newer := func(_ string, shown schema.Shown) bool { return shown.Version.HLC.Milli() > since.UnixMilli() }
	find := func(l *listed) error {
		return n.findThen(l, func(v record.Version) bool { return v.HLC.Milli() <= since.UnixMilli() })
	}
	return n.each(prefix, newer, find, func(l *listed) (*Item, error) {
		now, err := n.itemOf(l.path, l.slot, true)
		if err != nil {
			return nil, err
		}
		then, err := n.itemThen(l)
		if err != nil || then.Deleted && now.Deleted || sameContent(&then, &now) {
			return nil, err
		}
		return &then, nil
	}, fn)
}

// findThen finds what a path of a list shows, and the highest version that is old enough and counts by the rights of now.
func (n *Snapshot) findThen(l *listed, oldEnough func(record.Version) bool) error {
	slots, err := n.slots(l.key)
	if err != nil {
		return n.corrupt(l.path, err)
	}
	l.then = nil
	past := slices.IndexFunc(slots, func(s *view.Slot) bool { return oldEnough(s.Version) && s.State != view.Void && n.may(s) })
	if past >= 0 {
		l.then = slots[past]
	}
	shown := slices.IndexFunc(slots, func(s *view.Slot) bool { return s.Version == l.shown.Version })
	if shown < 0 || n.judge {
		return n.findShown(l)
	}
	l.slot = slots[shown]
	return nil
}

// itemThen reads the version that findThen found. Its Size is -1 if the entry is no longer held.
func (n *Snapshot) itemThen(l *listed) (Item, error) {
	if s := l.then; s != nil && !s.Holds() {
		return Item{Path: l.path, Version: s.Version, Author: s.Author, Entry: s.Entry, Size: -1}, nil
	}
	return n.itemOf(l.path, l.then, true)
}

// sameContent reports whether files made of a and b are the same.
func sameContent(a, b *Item) bool {
	return a.Size >= 0 && a.Deleted == b.Deleted && a.Mode == b.Mode && bytes.Equal(a.Value, b.Value) && slices.Equal(a.Chunks, b.Chunks)
}
