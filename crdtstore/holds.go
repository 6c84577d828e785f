package crdtstore

import (
	"slices"
	"time"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Holds reports whether the write that the version names is here, ready and on disk: its block is stored, and all its
// entries that this agent may read, except those that a later one replaced. The path key is that of the version's slot.
func (n *Snapshot) Holds(k record.Tag, v record.Version) (bool, error) {
	s, err := n.readSlot(k, v)
	if err != nil || s == nil {
		return false, err
	}
	if _, waits, err := n.view.Get(schema.UnreadyKey(v.Write)); err != nil || waits {
		return false, err
	}
	if lacks, err := n.lacks(s); err != nil || lacks {
		return false, err
	}
	err = n.sync()
	return err == nil, err
}

// sync makes the snapshot durable, for a caller that relies on what it holds.
func (n *Snapshot) sync() error {
	if n.synced {
		return nil
	}
	err := n.s.loop.Sync()
	n.synced = err == nil
	return err
}

// Holding reports for each version whether this host keeps it, or a newer version of its path: the entry is intact and on disk, its
// write is ready, and this host may read it or has made or relayed it. A withdrawn value does not count.
//
// A value that has expired here counts only if it has also expired at askerTime. That applies only to an asker with rights to the path,
// so others cannot tell values from deletes.
func (s *Store) Holding(asker record.PublicKey, askerTime time.Time, of []record.Want) ([]bool, error) {
	n, err := s.Snapshot()
	if err != nil {
		return nil, err
	}
	defer n.Close()
	if n.policy == nil {
		return nil, ErrNoPolicy
	}
	h := holding{Snapshot: n, asker: asker, askerTime: askerTime.UnixMilli(), ready: map[record.ID]bool{}}
	held := make([]bool, len(of))
	for i, w := range of {
		held[i], err = h.orNewer(w)
		if err != nil {
			return nil, err
		}
	}
	if slices.Contains(held, true) {
		err = n.sync()
	}
	return held, err
}

// holding is one call of Holding.
type holding struct {
	*Snapshot
	asker     record.PublicKey
	askerTime int64              // Unix milliseconds
	ready     map[record.ID]bool // of the writes that were looked up
}

// newerSlots is how many slots of a path are read in search of a newer version: a path may have millions.
const newerSlots = 256

func (h *holding) orNewer(w record.Want) (held bool, err error) {
	s, err := schema.ReadSlot(h.view, w.PathKey, w.Version)
	if err == nil && s != nil {
		held, err = h.keeps(s)
	}
	if err != nil || held {
		return held, err
	}
	read, due := 0, h.rules().Due
	err = schema.ScanSlots(h.view, w.PathKey[:], nil, true, func(_ []byte, s *view.Slot) (more bool, err error) {
		read++
		if s.Version.Compare(w.Version) <= 0 || read > newerSlots {
			return false, nil
		}
		if due(s.Version) {
			held, err = h.keeps(s)
		}
		return !held, err
	})
	return held, err
}

func (h *holding) keeps(s *view.Slot) (bool, error) {
	p := h.policy
	mayKeep := s.Own || p.MayRead(h.s.self, s.Tags)
	if !mayKeep || !s.Intact() || h.erasures.Covers(s.PathKey(), s.Version) || !p.Allowed(s.Author, s.Tags, s.Version) {
		return false, nil
	}
	if s.Chunked || s.State == view.Stub { // the row says enough of all others
		intact, err := h.intactCopy(s)
		if err != nil || !intact {
			return false, err
		}
		hasRights := p.MayRead(h.asker, s.Tags) || p.MayWrite(h.asker, s.Tags)
		if s.EndedTooSoon(h.now) || hasRights && s.EndedTooSoon(h.askerTime) {
			return false, nil
		}
	}
	ready, known := h.ready[s.Version.Write]
	if known {
		return ready, nil
	}
	_, waits, err := h.view.Get(schema.UnreadyKey(s.Version.Write))
	h.ready[s.Version.Write] = !waits
	return !waits, err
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
	shown, ok, err := schema.ReadShown(n.view, path)
	if !ok || !n.judge {
		return shown.Version, shown.Visible, err
	}
	item, err := n.item(path, shown, false)
	return item.Version, !item.Deleted, err
}
