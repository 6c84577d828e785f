package mirrorset

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/agent/alarm"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostlock"
	"syncagent/agent/kv"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/rollout"
	"syncagent/agent/staging"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// This file gives package hostlock, which takes the restart locks of this host, what it needs from the agent: the store, the network, the
// alarms and the list of mirrors. It also passes the notes of the locks to the status, and `syncagent leave` to the locks.

// openLocks returns the restart locks of the host, as a file has recorded them.
func (s *Set) openLocks(file string) *hostlock.Locks {
	return hostlock.Open(hostlock.Options{
		File:    file,
		Store:   lockStore{s.o.Store},
		Network: lockNetwork{s.o},
		Mirrors: s.lockedMirrors,
		Log:     s.o.Log,
		AwaitCatchUp: func(ctx context.Context) bool {
			select {
			case <-s.o.CatchUp.done:
				return true
			case <-ctx.Done():
				return false
			}
		},
		SetDenied: s.setLocksDenied,
	})
}

// lockedMirrors implements hostlock.Options.Mirrors. It must stay cheap, since it is called every second on a host with a lock.
func (s *Set) lockedMirrors() (all []hostlock.Mirror) {
	for _, one := range s.outlines() {
		if !one.Removed {
			all = append(all, hostlock.Mirror{Dir: one.Dir, Journal: one.Journal, Lock: one.Lock})
		}
	}
	return all
}

// serveLock answers a user of a restart lock.
func (s *Set) serveLock(ctx context.Context, r *apiv1.LockRequest) (*apiv1.LockAnswer, error) {
	if n := len(r.GetPurpose().GetValues()); n > state.MaxPaths {
		return nil, kv.BadRequest("lock: want at most %d values, not %d", state.MaxPaths, n)
	}
	change, err := state.WaitingOf(r.GetPurpose().GetValues())
	if err != nil {
		return nil, err
	}
	purpose := hostlock.Purpose{AnyWrite: r.GetPurpose() == nil, Probes: r.GetPurpose().GetProbes()}
	if len(change) > 0 {
		purpose.Writes, purpose.AnyWrite = writesBehind(s.o.Store, change)
	}
	return s.locks.Serve(ctx, r, purpose)
}

// writesBehind returns the writes that have led to a change, also those whose versions it skips. A removal without a delete in the store
// belongs to the write that has expired, or to a rollout. Unknown says that the store cannot tell.
func writesBehind(store staging.Store, change []mirror.Planned) (writes []record.ID, unknown bool) {
	snap, err := store.Snapshot()
	if err != nil {
		return nil, true // the agent stops
	}
	defer snap.Close()
	found := map[record.ID]bool{}
	for _, p := range change {
		explained := !p.Version.IsZero()
		if explained {
			found[p.Version.Write] = true
		}
		history, _ := snap.History(p.Path, false) // without it, only the newest write is known
		for _, item := range history {
			if item.Version.Compare(p.Had) > 0 && (p.Version.IsZero() || item.Version.Compare(p.Version) < 0) {
				found[item.Version.Write], explained = true, true
			}
		}
		if explained {
			continue
		}
		found[p.Had.Write] = true
		for prefix := range record.Prefixes(p.Path) {
			plan, err := snap.Get(rollout.PlanPath(prefix), false) // one write has put the plan and the new values
			if err == nil {
				found[plan.Version.Write] = true
			}
		}
	}
	return slices.Collect(maps.Keys(found)), false
}

// setLocksDenied replaces the alarms about the locks for which the policy gives this host no rights.
func (s *Set) setLocksDenied(denied map[string]holdup.Reason) {
	alarms := map[string]alarm.Alarm{}
	for prefix, why := range denied {
		alarms[prefix] = alarm.Alarm{Message: why.String(), Reason: why}
	}
	s.o.Alarms.ReplaceWith(alarmcode.LockDenied, alarms)
}

// addLockNote adds a note to the status of a mirror if it keeps other hosts from its lock, or if another host blocks that lock.
func (s *Set) addLockNote(m *apiv1.Mirror) {
	if note := s.locks.Note(m); note != "" {
		m.Notes = append(slices.Clip(m.GetNotes()), note)
	}
}

// LeaveLocks takes this host out of all restart locks, until stay is called or the agent restarts.
func (s *Set) LeaveLocks(ctx context.Context) (stay func(), err error) {
	return s.locks.Leave(ctx)
}

// lockStore is the agent's store as a hostlock.Store.
type lockStore struct{ staging.Store }

// Snapshot returns a state of the store as it is, without the changes of rollouts.
func (s lockStore) Snapshot() (hostlock.Snapshot, error) {
	snap, err := s.Store.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	return snap, nil
}

// VersionAt returns the version that a path shows. It is zero if there is none, or if the agent stops.
func (s lockStore) VersionAt(path string) record.Version {
	stored, _ := state.StoredAt(s.Store, []string{path})
	return stored[path].Version
}

// lockNetwork is the network of the agent as a hostlock.Network.
type lockNetwork struct{ o Options }

// Ask puts the question of --wait to a host, and gives it as much time as the waves do.
func (n lockNetwork) Ask(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (progress.Progress, error) {
	ctx, cancel := gates.WithPatience(ctx, n.o.Relays, host)
	defer cancel()
	return n.o.Follow(ctx, host, of, progress.StageNone)
}

// Connected returns the hosts to which this one has a connection.
func (n lockNetwork) Connected() (hosts []record.PublicKey) {
	for _, p := range n.o.Peers() {
		if p.Connected {
			hosts = append(hosts, p.Peer)
		}
	}
	return hosts
}

// LastHeard returns when this host last heard from another one, or zero if that is not known.
func (n lockNetwork) LastHeard(host record.PublicKey) time.Time {
	if n.o.Hearing == nil {
		return time.Time{}
	}
	return n.o.Hearing.LastHeard()[host]
}
