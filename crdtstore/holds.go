package crdtstore

import (
	"slices"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/crdtstore/record"
)

// Holds reports whether the write that the version names is here, ready and on disk: its block is stored, and all its
// entries that this agent may read, except those that a later one replaced. The path key is that of the version's slot.
func (n *Snapshot) Holds(k record.Tag, v record.Version) (bool, error) {
	s, err := schema.ReadSlot(n.view, k, v)
	if err != nil || s == nil {
		return false, err
	}
	if _, waits, err := n.view.Get(schema.UnreadyKey(v.Write)); err != nil || waits {
		return false, err
	}
	if lacks, err := n.lacks(s); err != nil || lacks {
		return false, err
	}
	if !n.synced { // the caller relies on the answer
		if err := n.s.loop.Sync(); err != nil {
			return false, err
		}
		n.synced = true
	}
	return true, nil
}

// lacks reports whether the entry of a slot in a ready write is missing: it was dropped with the right to read it, and
// the right is back.
func (n *Snapshot) lacks(s *view.Slot) (bool, error) {
	if s.Holds() || s.State == view.Void || !n.may(s) {
		return false, nil
	}
	if err := s.Load(n.read); err != nil || s.Over(n.now) {
		return false, err
	}
	slots, err := n.slots(s.PathKey())
	return !slices.ContainsFunc(slots, func(o *view.Slot) bool { return o.Version.Compare(s.Version) > 0 && o.Holds() && n.may(o) }), err
}

// Shown returns the version that decides what a path shows, which may be a delete, or zero if there is none. visible is
// false if the path shows nothing.
func (n *Snapshot) Shown(path string) (v record.Version, visible bool, err error) {
	raw, ok, err := n.view.Get(schema.ShownKey(path))
	if err != nil || !ok {
		return v, false, err
	}
	shown, err := schema.DecodeShown(raw)
	if err != nil || !n.judge {
		return shown.Version, shown.Visible, err
	}
	item, err := n.item(path, shown, false)
	return item.Version, !item.Deleted, err
}
