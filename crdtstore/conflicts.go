package crdtstore

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/conflict"
	"syncagent/internal/filemode"
	"syncagent/internal/record"
)

const (
	lateAtOnce  = 10_000 // rows of late versions after which a call stops collecting those that can go
	latePerTurn = 500    // rows of late versions that one turn deletes
)

// NoticeConflicts names the prefixes below which the store notices that a write of this agent has beaten a version which it had not
// seen. Each call replaces the last one, and none blocks. The prefixes are not stored, so call it before Run after a restart.
func (s *Store) NoticeConflicts(prefixes []string) {
	tags := make([]record.Tag, len(prefixes))
	for i, prefix := range prefixes {
		if prefix != "/" {
			tags[i] = s.network.TagOf(prefix)
		}
	}
	s.loop.NoteLateBelow(tags)
}

// Conflicts calls fn for the open conflicts below a prefix, with the author of each loser, until fn returns false. It looks only at paths
// for which ripe returns true, given when their last late version arrived. It forgets late versions that are no conflict.
func (s *Store) Conflicts(ctx context.Context, prefix string, ripe func(path string, arrived time.Time) bool,
	fn func(c conflict.Conflict, author record.PublicKey) (more bool)) error {
	n, err := s.Snapshot()
	if err != nil {
		return err
	}
	harmless, err := n.conflicts(prefix, ripe, fn)
	n.Close() // a rewrite stops the turns, and then waits for all views
	if err != nil {
		return err
	}
	return s.forgetLate(ctx, harmless)
}

// conflicts does the reading for Conflicts, and returns the keys of the late versions that are no conflict.
func (n *Snapshot) conflicts(prefix string, ripe func(path string, arrived time.Time) bool,
	fn func(c conflict.Conflict, author record.PublicKey) (more bool)) (harmless [][]byte, err error) {
	if n.policy == nil {
		return nil, nil
	}
	err = schema.ScanLate(n.view, prefix, func(p schema.LatePath) (bool, error) {
		if !ripe(p.Path, lastArrival(p)) {
			return true, nil
		}
		losses, err := n.losses(p)
		if len(losses) == 0 { // else all rows stay: they tell which versions this agent had seen
			harmless = append(harmless, lateKeys(p)...)
		}
		for _, l := range losses {
			if !fn(n.conflictOf(p.Path, l), l.Loser.Author) {
				return false, nil
			}
		}
		return len(harmless) < lateAtOnce, err
	})
	return harmless, err
}

// CloseConflicts forgets conflicts that have been reported.
func (s *Store) CloseConflicts(ctx context.Context, reported []conflict.Conflict) error {
	keys := make([][]byte, len(reported))
	for i, c := range reported {
		keys[i] = schema.LateKey(c.Path, c.Other)
	}
	return s.forgetLate(ctx, keys)
}

// ExpireConflicts forgets conflicts that have been open since before some agent time.
func (s *Store) ExpireConflicts(ctx context.Context, before time.Time) error {
	rows := s.kv.View()
	var old [][]byte
	err := schema.ScanLate(rows, "/", func(p schema.LatePath) (bool, error) {
		if lastArrival(p).Before(before) {
			old = append(old, lateKeys(p)...)
		}
		return len(old) < lateAtOnce, nil
	})
	rows.Close() // before the turns, as in Conflicts
	if err != nil {
		return err
	}
	return s.forgetLate(ctx, old)
}

func (s *Store) forgetLate(ctx context.Context, keys [][]byte) error {
	for some := range slices.Chunk(keys, latePerTurn) {
		if err := s.loop.RunTask(ctx, func(t *apply.Turn) error { t.ForgetLate(some); return nil }); err != nil {
			return err
		}
	}
	return nil
}

func lastArrival(p schema.LatePath) time.Time {
	return time.UnixMilli(slices.Max(slices.Collect(maps.Values(p.Arrived))))
}

func lateKeys(p schema.LatePath) (keys [][]byte) {
	for v := range p.Arrived {
		keys = append(keys, schema.LateKey(p.Path, v))
	}
	return keys
}

func (n *Snapshot) losses(p schema.LatePath) ([]view.Loss, error) {
	slots, err := n.slots(n.s.network.PathKey(p.Path))
	if err != nil {
		return nil, n.corrupt(p.Path, err)
	}
	madeAfter, err := schema.MadeAfter(n.view)
	if err != nil {
		return nil, err
	}
	slots = slices.DeleteFunc(slots, func(s *view.Slot) bool { return s.State == view.Void || !n.may(s) })
	rivals := view.Rivals{Slots: slots, Late: p.Arrived, MadeAfter: madeAfter, Gist: n.gist}
	return rivals.Losses(), nil
}

// gist takes an entry that cannot be read for one that is not here.
func (n *Snapshot) gist(s *view.Slot) view.Gist {
	if !s.Has() {
		return view.Gist{}
	}
	c, err := s.Read(n.read)
	if err != nil {
		return view.Gist{}
	}
	stub := c.Raw // it ends with the hash of the value
	if !c.IsStub {
		stub = c.Stub()
	}
	return view.Gist{
		Known: true, Removal: c.Kind == record.KindDelete, Hash: record.ID(stub[len(stub)-len(record.ID{}):]),
		Private: filemode.Private(c.Mode), HasTTL: c.Expires != 0, Expired: c.IsStub || c.Expired(n.now),
	}
}

func (n *Snapshot) conflictOf(path string, l view.Loss) conflict.Conflict {
	lost := n.gist(l.Loser)
	c := conflict.Conflict{Path: path, Other: l.Loser.Version, Elsewhere: !lost.Known || !l.Loser.Holds()}
	switch {
	case lost.Removal:
		c.Kind = conflict.RemovalToEdit
	case n.gist(l.Winner).Removal:
		c.Kind = conflict.EditToRemoval
	}
	return c
}
