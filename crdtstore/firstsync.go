package crdtstore

import (
	"context"

	"syncagent/internal/record"
)

// Unsynced reports whether Options.FirstSync is pending.
func (s *Store) Unsynced() bool { return s.options.FirstSync.Pending() }

// AwaitFirstSync returns when Unsynced is false, or ctx ends.
func (s *Store) AwaitFirstSync(ctx context.Context) {
	if s.Unsynced() {
		select {
		case <-s.options.FirstSync.Ended():
		case <-ctx.Done():
		}
	}
}

// ConcludeFirstSync returns when the store shows all blocks that have come, by the policy that has come, and has them on disk. The result
// has the last version of each path that this host has written, and which that policy does not allow.
func (s *Store) ConcludeFirstSync(ctx context.Context) (voided map[string]record.Version, err error) {
	if err := s.loop.AwaitDue(ctx); err != nil {
		return nil, err
	}
	n, err := s.judgedSnapshot(ctx)
	if err != nil {
		return nil, err
	}
	n.Close()
	if err := s.noteSync(ctx); err != nil {
		return nil, err
	}
	voided = map[string]record.Version{}
	err = s.ownWrites(ctx, false, func(values []Item) bool {
		for _, v := range values {
			if v.Version.Compare(voided[v.Path]) > 0 {
				voided[v.Path] = v.Version
			}
		}
		return true
	})
	if err != nil {
		return nil, err
	}
	return voided, s.loop.Sync()
}

// gapsOfNewAgent is Gaps before the first sync. Only a list of paths that this agent has written itself is complete.
func (n *Snapshot) gapsOfNewAgent(q GapQuery) (Gaps, error) {
	if !q.Exact {
		return Gaps{NotSynced: true, NotArrived: 1}, nil
	}
	var gaps Gaps
	for _, path := range q.Prefixes {
		l, err := n.Lookup(path)
		if err != nil {
			return Gaps{}, err
		}
		if l.unknown != Known {
			gaps.NotSynced = true
			gaps.NotArrived++
		}
	}
	return gaps, nil
}
