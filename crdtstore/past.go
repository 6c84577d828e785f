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
	gone := func(path string, shown schema.Shown) bool {
		return (!shown.Visible || n.judge) && !record.Confirms(path)
	}
	return n.each(prefix, gone, n.findShown, func(l *listed) (*Item, error) {
		item, err := n.itemOf(l.path, l.slot, false)
		if err != nil || !item.Deleted || item.Version.IsZero() {
			return nil, err
		}
		return &item, nil
	}, fn)
}

// Changed calls fn for every path that prefix covers and that has changed since a time, with what it showed then: Deleted if
// that was nothing, or has expired since; Size -1 if the entry is no longer held. Rights are those of now.
func (n *Snapshot) Changed(prefix string, since time.Time, fn func(Item) error) error {
	newer := func(_ string, shown schema.Shown) bool { return shown.Version.HLC.Milli() > since.UnixMilli() }
	find := func(l *listed) error {
		slots, err := n.slots(l.key)
		if err != nil {
			return n.corrupt(l.path, err)
		}
		past := slices.IndexFunc(slots, func(s *view.Slot) bool {
			return s.Version.HLC.Milli() <= since.UnixMilli() && s.State != view.Void && n.may(s)
		})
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
	return n.each(prefix, newer, find, func(l *listed) (*Item, error) {
		now, err := n.itemOf(l.path, l.slot, true)
		if err != nil {
			return nil, err
		}
		if s := l.then; s != nil && !s.Holds() {
			return &Item{Path: l.path, Version: s.Version, Author: s.Author, Entry: s.Entry, Size: -1}, nil
		}
		then, err := n.itemOf(l.path, l.then, true)
		if err != nil || then.Deleted && now.Deleted || sameContent(&then, &now) {
			return nil, err
		}
		return &then, nil
	}, fn)
}

// sameContent reports whether files made of a and b are the same.
func sameContent(a, b *Item) bool {
	return a.Size >= 0 && a.Deleted == b.Deleted && a.Mode == b.Mode && bytes.Equal(a.Value, b.Value) && slices.Equal(a.Chunks, b.Chunks)
}
