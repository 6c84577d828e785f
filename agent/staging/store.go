// Package staging shows the store of an agent as the files of its host show it: with the values of rollouts that have reached the host,
// though they do not lie at their paths yet.
//
// Store is the store as it is. Store.Files is the other view, for all that keep files of this host: mirrors and templates. A host
// takes each rollout once, see Taken. That view also shows a renewed value under one version, see renewed.go.
package staging

import (
	"sync/atomic"

	"syncagent/agent/kv"
	"syncagent/agent/renewal"
	"syncagent/crdtstore"
	"syncagent/internal/record"
)

// Store is a crdtstore.Store as the API and the mirrors need it. It is safe for concurrent use.
type Store struct {
	*crdtstore.Store
	synced func() bool // with another member, since the start
	self   record.PublicKey
	taken  *Taken
	files  *atomic.Pointer[[]string] // see Files and Listed; nil: the store as it is

	renewals *renewal.Table // nil: every version is a change
	steady   bool           // see Steady

	connected func(record.PublicKey) bool // nil: the store has no network
	rejoining func() bool                 // see WithRejoining; may be nil
}

// New returns the store of an agent as it is. Synced reports whether the agent has synced with another member since its start. Taken may
// be nil.
func New(s *crdtstore.Store, self record.PublicKey, synced func() bool, taken *Taken) Store {
	return Store{Store: s, self: self, synced: synced, taken: taken}
}

// WithRenewals returns the store with the table of its host, which Steady and Files need to recognise renewals.
func (s Store) WithRenewals(t *renewal.Table) Store {
	s.renewals = t
	return s
}

// WithPeers returns the store with a function that says which members are connected. IncomingBelow needs it.
func (s Store) WithPeers(connected func(record.PublicKey) bool) Store {
	s.connected = connected
	return s
}

// WithRejoining returns the store with a function that says whether the writes that this host has missed are on their way.
func (s Store) WithRejoining(rejoining func() bool) Store {
	s.rejoining = rejoining
	return s
}

// IncomingBelow returns the large values below a prefix that are on their way.
func (s Store) IncomingBelow(prefix string) ([]crdtstore.Incoming, error) {
	if s.connected == nil {
		return nil, nil
	}
	return s.Incoming(prefix, s.connected)
}

// MayRead reports whether the policy lets this host read a path. It is false without a policy.
func (s Store) MayRead(path string) bool { return s.Policy().MayReadPath(s.self, path) }

// Steady returns the store with each renewed value under its first version. It is for mirrors that publish: they take no rollouts.
func (s Store) Steady() Store {
	s.steady = true
	return s
}

// Files returns the store as the files of this host show it: steady, and with the changes of rollouts that have reached the host. Its
// snapshots are a *View.
func (s Store) Files() Store {
	s.files = new(atomic.Pointer[[]string])
	return s.Steady()
}

// Listed returns the prefixes whose rollout was in the last list of this result of Files.
func (s Store) Listed() []string {
	if s.files == nil || s.files.Load() == nil {
		return nil
	}
	return *s.files.Load()
}

// Self is the key of this agent.
func (s Store) Self() record.PublicKey { return s.self }

// Snapshot implements kv.Store.
func (s Store) Snapshot() (kv.Snapshot, error) {
	n, err := s.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	if s.files != nil {
		return newView(snapshot{n, s}), nil
	}
	return snapshot{n, s}, nil
}

type snapshot struct {
	*crdtstore.Snapshot
	store Store
}

// Outcome is that of the store. What this agent knows of any version of a path is incomplete before it has synced with others.
func (n snapshot) Outcome(path string, v record.Version, reads bool) (crdtstore.Outcome, error) {
	stored, _ := n.stored(path, v)
	outcome, err := n.Snapshot.Outcome(path, stored, reads)
	if err != nil || outcome == crdtstore.OutcomeWithdrawn {
		return outcome, err
	}
	if v.IsZero() && !n.store.synced() {
		return crdtstore.OutcomePending, nil
	}
	if awaits, err := n.awaitsSuccessor(path, stored); err != nil || awaits {
		return crdtstore.OutcomePending, err
	}
	return outcome, nil
}

// awaitsSuccessor reports whether a lapsed version may have a successor that the snapshot lacks. A host that was off or cut off can get
// the policy before the writes.
func (n snapshot) awaitsSuccessor(path string, v record.Version) (bool, error) {
	if v.IsZero() || n.store.rejoining == nil {
		return false, nil
	}
	if lapsed, err := n.Lapsed(path, v); err != nil || !lapsed {
		return false, err
	}
	if n.store.rejoining() {
		return true, nil
	}
	now, err := n.store.Store.Snapshot() // the sync may have ended just now
	if err != nil {
		return false, err
	}
	defer now.Close()
	lapsed, err := now.Lapsed(path, v)
	return !lapsed, err
}

// ByRollout implements kv.Snapshot. Only a View shows rollouts.
func (snapshot) ByRollout(string, record.Version) (bool, error) { return false, nil }

// Missed implements kv.Snapshot.
func (snapshot) Missed(string, record.Version) bool { return false }
