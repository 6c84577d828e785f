package crdtstore

import (
	"bytes"
	"slices"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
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
// It leaves out what has expired, and paths that are known to have had no value.
func (n *Snapshot) BeforeDelete(prefix string, fn func(Item) error) error {
	findBelow := func(l *listed, above record.Version) error {
		_, err := n.findThen(l, func(v record.Version) bool { return v.Compare(above) < 0 })
		return err
	}
	find := func(l *listed) error { return findBelow(l, l.shown.Version) }
	return n.each(prefix, n.gone, find, func(l *listed) (*Item, error) {
		deletion, err := n.deletion(l)
		if deletion == nil || !deletion.Expires.IsZero() {
			return nil, err
		}
		first := deletion.Version // the oldest delete so far
		for l.then != nil {
			item, err := n.pastItem(l.path, l.then, true)
			switch {
			case err != nil:
				return nil, err
			case !item.Deleted:
				return n.markRegistered(&item)
			case !item.Expires.IsZero():
				return nil, nil
			}
			first = item.Version
			if err := findBelow(l, first); err != nil { // it was deleted twice
				return nil, err
			}
		}
		lost, err := n.mayHaveHadValue(l.key, first)
		if err != nil || !lost {
			return nil, err
		}
		return n.markRegistered(&Item{Path: l.path, Size: -1})
	}, fn)
}

// mayHaveHadValue reports whether a path of which only deletes count may have had a value before the first of them. It need not: a
// delete can be written without a look at the path.
func (n *Snapshot) mayHaveHadValue(path record.Tag, first record.Version) (bool, error) {
	if floor, _ := n.erasures.Floor(path); !floor.IsZero() {
		return true, nil
	}
	slots, err := n.slots(path)
	if err != nil {
		return false, err
	}
	slots = slices.DeleteFunc(slots, func(s *view.Slot) bool { return !s.InHistory() })
	if slices.ContainsFunc(slots, func(s *view.Slot) bool { return s.Version.Compare(first) < 0 }) {
		return true, nil // its author has lost the right
	}
	return n.mayLack(n.compactedSince(first.HLC.Time()), nil, slots)
}

// Changed calls fn for every path that prefix covers and that has changed since a time, with what it showed then: Deleted if
// that is known to be nothing, or has expired since; Size -1 if its history is gone. Rights are those of now. A Deleted item has
// Renewed set if the path has a value with a TTL now, and either had one then or is being renewed: a restore must leave that alone.
// So it must if Registration is set, which here also says that the path is Registered now.
func (n *Snapshot) Changed(prefix string, since time.Time, fn func(Item) error) error {
	newer := func(_ string, shown schema.Shown) bool { return shown.Version.HLC.Milli() > since.UnixMilli() }
	moment := n.compactedSince(since)
	find := func(l *listed) error { return n.findAt(l, moment) }
	return n.each(prefix, newer, find, func(l *listed) (*Item, error) {
		if l.gone {
			return n.markRegistered(&Item{Path: l.path, Size: -1})
		}
		now, err := n.itemOf(l.path, l.slot, true)
		if err != nil {
			return nil, err
		}
		then, err := n.pastItem(l.path, l.then, true)
		if err != nil || then.Deleted && now.Deleted || sameContent(&then, &now) {
			return nil, err
		}
		if !then.Deleted || now.Expires.IsZero() {
			return n.markRegistered(&then)
		}
		stays := then.Expires.After(since) || l.thinned // a delete would not be the state of that time either
		if !stays && l.renewed {
			stays, err = n.isLive(l, now.Expires)
		}
		if stays {
			then.Renewed = now.Version.HLC.Time()
		}
		then.Registration = now.Registration
		return &then, err
	}, fn)
}

// findAt is findThen for a moment. It also finds out whether the result can be trusted.
func (n *Snapshot) findAt(l *listed, moment past) error {
	oldEnough := func(v record.Version) bool { return v.HLC.Milli() <= moment.at }
	slots, err := n.findThen(l, oldEnough)
	if err != nil {
		return err
	}
	// A compaction leaves no trace of erased versions, however young they are. Without them the path would seem not to have existed.
	floor, _ := n.erasures.Floor(l.key)
	if (l.then == nil && !floor.IsZero()) || (l.then != nil && l.then.Erased) {
		l.gone = true
		return nil
	}
	slots = slices.DeleteFunc(slots, func(s *view.Slot) bool { return !s.InHistory() })
	first := slices.IndexFunc(slots, func(s *view.Slot) bool { return oldEnough(s.Version) })
	if first < 0 {
		first = len(slots)
	}
	// A version does not count any more if its author has lost the right, but the path did show it. Only for a revoked key does the
	// version below take its place.
	for _, s := range slots[first:] {
		if s == l.then {
			break
		}
		if l.then != nil && n.policy.Revoked(s.Author) {
			continue
		}
		ended, err := n.ended(s)
		if err != nil || !ended {
			l.gone = true
			return err
		}
		l.then = s
		break
	}
	if inRun, err := n.findRuns(l, slots, moment); err != nil || inRun {
		return err
	}
	l.gone, err = n.mayLack(moment, l.then, slots[:first])
	return err
}

// findThen finds what a path of a list shows, and the highest version that is old enough and counts by the rights of now. It returns
// all slots of the path.
func (n *Snapshot) findThen(l *listed, oldEnough func(record.Version) bool) ([]*view.Slot, error) {
	slots, err := n.slots(l.key)
	if err != nil {
		return nil, n.corrupt(l.path, err)
	}
	l.then = nil
	then := slices.IndexFunc(slots, func(s *view.Slot) bool { return oldEnough(s.Version) && s.InHistory() && n.may(s) })
	if then >= 0 {
		l.then = slots[then]
	}
	shown := slices.IndexFunc(slots, func(s *view.Slot) bool { return s.Version == l.shown.Version })
	if shown < 0 || n.judge {
		return slots, n.findShown(l)
	}
	l.slot = slots[shown]
	return slots, nil
}

// pastItem is itemOf for any version of a path. Its Size is -1 if the entry is not held.
func (n *Snapshot) pastItem(path string, s *view.Slot, value bool) (Item, error) {
	if s != nil && !s.Holds() {
		return Item{Path: path, Version: s.Version, Author: s.Author, Entry: s.Entry, Size: -1, Erased: s.Erased}, nil
	}
	return n.itemOf(path, s, value)
}

// sameTTL is how much the TTLs of two versions may differ if one renews the other. Their times may come from different clocks.
const sameTTL = 5 * time.Minute

// sameExpiry reports whether a version keeps the expiry of an earlier one, or only renews it.
func sameExpiry(then, now *Item) bool {
	if then.Expires.IsZero() || now.Expires.IsZero() || then.Expires.Equal(now.Expires) {
		return then.Expires.Equal(now.Expires)
	}
	ttl := func(i *Item) time.Duration { return i.Expires.Sub(i.Version.HLC.Time()) }
	return (ttl(now) - ttl(then)).Abs() <= sameTTL
}

// sameContent reports whether files made of two versions are the same, and stay so.
func sameContent(then, now *Item) bool {
	if then.Size < 0 || then.Deleted != now.Deleted || !sameExpiry(then, now) {
		return false
	}
	return then.Mode == now.Mode && bytes.Equal(then.Value, now.Value) && slices.Equal(then.Chunks, now.Chunks)
}
