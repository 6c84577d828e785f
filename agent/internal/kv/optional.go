package kv

import (
	"context"
	"time"

	"syncagent/crdtstore"
	"syncagent/crdtstore/record"
)

// Store and Snapshot are released, so they cannot gain methods. The service finds the newer ones by type assertions, and a failed
// assertion reads as "nothing is missing". The agent's own types therefore assert these interfaces, which have all optional methods.
type (
	// FullStore is the Store of an agent.
	FullStore interface {
		Store
		eraser
		modeKeeper
		newStore
		receiver
	}
	// FullSnapshot is a Snapshot of that store.
	FullSnapshot interface {
		Snapshot
		changeLister
		lookups
		renewals
		revocations
	}
	// FilesSnapshot is a Snapshot of that store as the files of its host show it.
	FilesSnapshot interface {
		FullSnapshot
		rollouts
	}
)

// An embedded interface hides the optional methods, so the types of Direct.View pass on those that read.
var (
	_ newStore      = oneState{}
	_ FilesSnapshot = sharedSnapshot{}
)

func (s oneState) Unsynced() bool { return s.unsynced }

func (s sharedSnapshot) ChangedAfter(cursor string) ([]string, error) {
	return changedAfter(s.Snapshot, cursor)
}

func (s sharedSnapshot) Lookup(path string) (crdtstore.Lookup, error) {
	if inner, ok := s.Snapshot.(lookups); ok {
		return inner.Lookup(path)
	}
	return crdtstore.Lookup{}, nil
}

func (s sharedSnapshot) Gaps(ctx context.Context, q crdtstore.GapQuery) (crdtstore.Gaps, error) {
	if inner, ok := s.Snapshot.(lookups); ok {
		return inner.Gaps(ctx, q)
	}
	return crdtstore.Gaps{}, nil
}

func (s sharedSnapshot) Lifetime(path string, v record.Version) (expires, renewed time.Time, as record.Version) {
	if inner, ok := s.Snapshot.(renewals); ok {
		return inner.Lifetime(path, v)
	}
	return time.Time{}, time.Time{}, record.Version{}
}

func (s sharedSnapshot) Extends(path string, v record.Version) bool {
	inner, ok := s.Snapshot.(renewals)
	return ok && inner.Extends(path, v)
}

func (s sharedSnapshot) Revoked(path string, v record.Version) (bool, error) {
	if inner, ok := s.Snapshot.(revocations); ok {
		return inner.Revoked(path, v)
	}
	return false, nil
}

func (s sharedSnapshot) ByRollout(path string, v record.Version) (bool, error) {
	if inner, ok := s.Snapshot.(rollouts); ok {
		return inner.ByRollout(path, v)
	}
	return false, nil
}

func (s sharedSnapshot) Missed(path string, v record.Version) bool {
	inner, ok := s.Snapshot.(rollouts)
	return ok && inner.Missed(path, v)
}
