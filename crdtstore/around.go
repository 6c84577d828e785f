package crdtstore

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Around is the history of a path around the versions of one change. Its items have no values.
type Around struct {
	After  Item   // the last version of the change
	Before Item   // below its first one: Deleted if the path had no value, or that has expired; Size -1 if it is not held
	Later  []Item // of others, above its first one, the newest first

	BeforeIsOwn bool // see LoggedPath.Own
	SameContent bool // Before and After have the same bytes

	// The newest version of the path has the content, mode and expiry of Before, or of After.
	IsBefore, IsAfter bool
}

// maxLater limits Around.Later.
const maxLater = 100

// Around tells what a path would show if some of its versions had never been written, and who has written since. Only versions count
// that the policy in force allows.
func (n *Snapshot) Around(path string, own []record.Version) (a Around, err error) {
	key := n.s.network.PathKey(path)
	slots, err := n.slots(key)
	if err != nil {
		return a, n.corrupt(path, err)
	}
	rules := n.rules()
	slots = slices.DeleteFunc(slots, func(s *view.Slot) bool { return !s.InHistory() || !n.may(s) || !rules.Due(s.Version) })
	var after *view.Slot
	first := -1
	for i, s := range slots {
		if slices.Contains(own, s.Version) {
			first = i
			if after == nil {
				after = s
			}
		}
	}
	if after == nil {
		return a, fmt.Errorf("%s: %w", path, ErrNotFound)
	}
	for _, s := range slots[:first] {
		if len(a.Later) < maxLater && !slices.Contains(own, s.Version) {
			item, err := n.awaitedItem(path, s, false)
			if err != nil {
				return a, err
			}
			a.Later = append(a.Later, item)
		}
	}
	a.Before, a.BeforeIsOwn, err = n.itemBelow(path, slots, first)
	if err != nil {
		return a, err
	}
	if a.Before.Size < 0 && !a.Before.Erased && !slices.Contains(own, slots[0].Version) { // renewals soon push it out of the history
		a.BeforeIsOwn = n.holdsOwn(slots[0])
	}
	a.After, err = n.awaitedItem(path, after, true)
	if err != nil {
		return a, err
	}
	now, err := n.awaitedItem(path, slots[0], true)
	a.IsBefore, a.IsAfter = sameState(&a.Before, &now), sameState(&a.After, &now)
	a.SameContent = bytes.Equal(a.Before.Value, a.After.Value) && slices.Equal(a.Before.Chunks, a.After.Chunks)
	a.Before.Value, a.After.Value = nil, nil
	return a, err
}

// itemBelow returns what a path showed before slots[first], with its value. A compaction leaves no trace of what it has removed.
func (n *Snapshot) itemBelow(path string, slots []*view.Slot, first int) (_ Item, own bool, _ error) {
	var below *view.Slot
	if first+1 < len(slots) {
		below = slots[first+1]
	}
	if floor, _ := n.erasures.Floor(slots[first].PathKey()); below == nil && !floor.IsZero() {
		return Item{Path: path, Size: -1, Erased: true}, false, nil
	}
	moment := n.compactedSince(slots[first].Version.HLC.Time().Add(-time.Millisecond))
	if lost, err := n.mayLack(moment, below, slots[:first+1]); lost || err != nil {
		return Item{Path: path, Size: -1}, false, err
	}
	item, err := n.awaitedItem(path, below, true)
	return item, n.holdsOwn(below), err
}

// holdsOwn reports whether a slot, which may be nil, is known to hold a write of syncagent itself.
func (n *Snapshot) holdsOwn(s *view.Slot) bool {
	if s == nil || !s.Holds() {
		return false
	}
	c, err := s.Read(n.read)
	return err == nil && n.isOwn(s, c)
}

// awaitedItem is pastItem that also says whether a missing entry is being fetched.
func (n *Snapshot) awaitedItem(path string, s *view.Slot, value bool) (Item, error) {
	item, err := n.pastItem(path, s, value)
	item.Awaited = s != nil && !s.Holds() && !s.Erased && n.s.loop.Wants.Awaits(s.PathKey(), s.Version)
	return item, err
}

// sameState reports whether two versions are known to leave a path in the same state.
func sameState(a, b *Item) bool {
	if a.Size < 0 || b.Size < 0 || a.Damaged || b.Damaged {
		return false
	}
	return (a.Deleted && b.Deleted) || (a.Expires.Equal(b.Expires) && sameContent(a, b))
}

// ForgottenUntil returns the time up to which compactions may have removed writes without a trace; zero if none has.
func (n *Snapshot) ForgottenUntil() time.Time {
	p := n.compactedSince(time.UnixMilli(n.now).Add(-view.Horizon))
	if p.compacted == 0 {
		return time.Time{}
	}
	return time.UnixMilli(p.compacted).Add(-view.Horizon)
}
