package crdtstore

import (
	"context"
	"fmt"
	"slices"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// This file takes orders to erase, and says how far they are carried out. erasureplan.go finds their items, and eraser.go and purge.go do
// the work. docs/design-store.md explains an erasure.

// PublishOrder publishes an order to erase that an admin has signed, and returns when it is accepted and durable here. An order that is
// held already is a success. Errors are those of Write. ErrDenied means that its author is no present admin, and ErrPrecondition that it
// would erase what this agent shows, or names a floor that is not due.
func (s *Store) PublishOrder(ctx context.Context, w *record.Write) error {
	w, err := record.ParseWrite(w.Append(nil), s.self) // it will be part of a block, and must parse there
	if err != nil {
		return err
	}
	if erasure.ItemsOf(s.network, w) == nil || w.Sig == nil || !w.Verify(s.network) {
		return fmt.Errorf("%w: not a signed order to erase in this network", record.ErrFormat)
	}
	if doubt := s.options.ClockDoubt; doubt != nil { // the plan has judged by this clock what has expired
		if why := doubt(); why != "" {
			return fmt.Errorf("%w: %s", ErrClock, why)
		}
	}
	return s.loop.RunTask(ctx, func(t *apply.Turn) error { return t.PublishOrder(w) })
}

// Orders returns the orders to erase that this agent has accepted, the oldest first.
func (s *Store) Orders() ([]erasure.Order, error) {
	v := s.kv.View()
	defer v.Close()
	return schema.ReadAccepted(v)
}

// Erasures returns the items of those orders. It reads no rows.
func (s *Store) Erasures() *erasure.Set { return s.loop.Erasures() }

// Erasing returns why the data directory may still have something that the items end, or a value at one of the empty paths. Without an
// obstacle, it has none and takes none again. The items need not be accepted. showsSingle is whether a path shows a version that a single names.
func (s *Store) Erasing(items []erasure.Item, empty []record.Tag) (obstacles []erasure.Obstacle, showsSingle bool, err error) {
	showsSingle, hasValue, err := s.contradicts(items, empty)
	if err != nil {
		return nil, false, err
	}
	// Each step of an erasure begins the next one before it ends. So to look at them in their order misses none.
	accepted := s.Erasures()
	unaccepted := slices.ContainsFunc(items, func(i erasure.Item) bool { return !accepted.Implies(i) })
	keys := slices.Clone(empty)
	for _, i := range items {
		keys = append(keys, i.Path)
	}
	var behind, dropping, spared bool
	for _, key := range keys {
		if p, open := s.loop.Open.Get(key); open {
			behind = behind || p.Behind
			dropping = dropping || !p.Looked || len(p.Unasked) > 0
			spared = spared || len(p.Spared) > 0
			s.asked.Notify()
		}
	}
	add := func(reason erasure.Reason, detail string) {
		obstacles = append(obstacles, erasure.Obstacle{Reason: reason, Detail: detail})
	}
	switch {
	case unaccepted:
		add(erasure.Behind, "it has not accepted the order")
	case behind:
		add(erasure.Behind, "it still has an erased value: the newer version has not arrived, or the value has not expired by its clock")
	case hasValue:
		add(erasure.Behind, "it has a value at a path of which no version was known")
	}
	if (unaccepted || behind) && s.loop.CheckRoom() != nil {
		add(erasure.NoRoom, "its disk is too full to take all writes of other hosts; free some space")
	}
	if dropping {
		add(erasure.Working, "it is dropping the erased values")
	}
	if spared {
		add(erasure.Mirror, "it keeps an erased value for a mirror or template")
	}
	files, err := s.purgeState(keys)
	return append(obstacles, files...), showsSingle, err
}

// contradicts reports whether this agent knows better than the one that planned: it shows a version that a single names, or holds a
// value at an empty path.
func (s *Store) contradicts(items []erasure.Item, empty []record.Tag) (showsSingle, hasValue bool, err error) {
	n, err := s.Snapshot()
	if err != nil {
		return false, false, err
	}
	defer n.Close()
	singles := slices.DeleteFunc(slices.Clone(items), func(i erasure.Item) bool { return i.Kind != erasure.Single })
	asIfAccepted := n.lookupOf(erasure.NewSet(singles))
	for _, i := range singles {
		slot, err := schema.ReadSlot(n.view, i.Path, i.Version)
		if err == nil && slot != nil {
			err = asIfAccepted.Note(slot)
			showsSingle = showsSingle || slot.Lingers
		}
		if err != nil {
			return false, false, err
		}
	}
	for _, key := range empty {
		err := n.scanSlots(key[:], nil, true, func(_ []byte, slot *view.Slot) (bool, error) {
			err := n.describe(slot)
			hasValue = hasValue || (slot.Has() && slot.State != view.Stub && slot.Kind != record.KindDelete)
			return !hasValue, err
		})
		if err != nil {
			return false, false, err
		}
	}
	return showsSingle, hasValue, nil
}

// Erased reports whether an accepted order has ended a version, even one that this agent no longer has.
func (n *Snapshot) Erased(path string, v record.Version) bool {
	return n.erasures.Ends(n.s.network.PathKey(path), v)
}

// isErased reports whether an accepted order covers a version that its path does not show.
func (n *Snapshot) isErased(k record.Tag, v record.Version) (bool, error) {
	if !n.erasures.Covers(k, v) {
		return false, nil
	}
	s, err := n.readSlot(k, v)
	return s == nil || s.Erased, err
}

// HasSlot reports whether this agent knows of a version of a path, even if it is erased or its value is not here.
func (n *Snapshot) HasSlot(path string, v record.Version) (bool, error) {
	s, err := schema.ReadSlot(n.view, n.s.network.PathKey(path), v)
	return s != nil, err
}

// HasSlotFrom reports whether this agent knows of a version of a path that is at least as high as v.
func (n *Snapshot) HasSlotFrom(key record.Tag, v record.Version) (found bool, err error) {
	err = schema.ScanSlots(n.view, key[:], schema.SlotKey(key, v), false, func([]byte, *view.Slot) (bool, error) {
		found = true
		return false, nil
	})
	return found, err
}

// SlotTags returns the different lists of tags that the versions with a path key have. There is more than one only if a writer has put
// the key below a prefix of its own.
func (n *Snapshot) SlotTags(key record.Tag) (lists [][]record.Tag, err error) {
	seen := map[string]bool{}
	err = schema.ScanSlots(n.view, key[:], nil, false, func(_ []byte, s *view.Slot) (bool, error) {
		var id []byte
		for _, tag := range s.Tags {
			id = append(id, tag[:]...)
		}
		if !seen[string(id)] {
			seen[string(id)] = true
			lists = append(lists, s.Tags)
		}
		return true, nil
	})
	return lists, err
}
