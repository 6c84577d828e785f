package crdtstore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/record"
)

// OwnWrites calls fn for the writes that this host made or relayed, the last first, until fn returns false. It gives the path, version
// and entry ID of each value that counts and is still held here; a write without such values is left out.
func (s *Store) OwnWrites(ctx context.Context, fn func(values []Item) (more bool)) error {
	return s.ownWrites(ctx, true, fn)
}

// ownWrites is OwnWrites for the values that the policy allows, or for the others.
func (s *Store) ownWrites(ctx context.Context, allowed bool, fn func(values []Item) (more bool)) error {
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	defer n.Close()
	d := s.loop.Chains.Load()
	own := slices.DeleteFunc(slices.Collect(maps.Keys(d.Ends)), func(id chain.ID) bool { return id.Origin != s.self })
	slices.SortFunc(own, func(a, b chain.ID) int { return cmp.Compare(b.Incarnation, a.Incarnation) })
	for _, id := range own {
		more := true
		err := n.view.Scan(schema.ChainPrefix(id), nil, true, func(key, _ []byte) (bool, error) {
			_, seq, digest, _ := schema.ParseChainKey(key)
			if d.Marks[id].Covers(seq) { // what counts of the rest stands in a later chain
				return false, nil
			}
			b, err := s.storedBlock(n.view, digest)
			if err != nil {
				return false, err
			}
			for _, w := range slices.Backward(b.Writes) {
				values, err := n.heldValues(w, allowed)
				if err != nil {
					return false, err
				}
				if len(values) > 0 && !fn(values) {
					more = false
					break
				}
			}
			return more, ctx.Err()
		})
		if err != nil || !more {
			return err
		}
	}
	return nil
}

// heldValues returns the values of a write that this host holds: those that the policy allows, or the others.
func (n *Snapshot) heldValues(w *record.Write, allowed bool) (values []Item, err error) {
	id, policy := w.ID(), n.s.Policy()
	for i := range w.Slots {
		v := record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
		sl, err := n.readSlot(w.Slots[i].PathKey(), v)
		if err != nil {
			return nil, err
		}
		if sl == nil || !sl.Intact() || policy.Allowed(sl.Author, sl.Tags, v) != allowed {
			continue
		}
		switch err := sl.Load(n.read); {
		case errors.Is(err, ErrCorrupt):
		case err != nil:
			return nil, err
		default:
			values = append(values, Item{Path: sl.Path, Version: v, Entry: sl.Entry})
		}
	}
	return values, nil
}
