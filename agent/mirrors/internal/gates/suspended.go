package gates

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// This file keeps track of suspended values, and ends their suspension.
//
// Suppose that a bad configuration is stopped, and backends keep registering as values with a TTL. The mirror tries those values on
// top of its last good files. They wait for other hosts at the mirror's second gate, see gate.go. If another host refuses one of them,
// that value is suspended: it leaves the gate, so that later backends can pass.
//
// A refusal is not final. A retry may succeed, or another value may turn out to be the cause. So the gate records which host has
// refused the value, and keeps asking that host. Once the value has passed there, the suspension is lifted, and the value waits for its
// turn like a new one. A host that does not answer lifts nothing.
//
// The records are in the waveMemory, so they outlast a restart. A record ends when either gate lets its path through, or when the store
// has another version at that path.

// suspendedValue is the record of one suspended value.
type suspendedValue struct {
	// Version is the version that was refused.
	Version string `json:"version"`
	// By names the host that stopped it. It is zero if another mirror of this host has refused a part of the same write, and once Lifted is set.
	By wave.Blocker `json:"by,omitzero"`
	// Lifted says that the suspension has ended. The record stays, so that the mirror learns of that.
	Lifted bool `json:"lifted,omitempty"`
}

// suspendedValues has the records of one mirror, by path.
type suspendedValues map[string]suspendedValue

// where returns the paths and versions of the records that match, the newest first.
func (all suspendedValues) where(matches func(suspendedValue) bool) (values []mirror.Planned) {
	for path, s := range all {
		v, _, err := record.ParseVersion(s.Version)
		if err == nil && matches(s) {
			values = append(values, mirror.Planned{Path: path, Version: v})
		}
	}
	state.SortNewestFirst(values)
	return values
}

// has reports whether exactly this version is suspended, and not yet lifted.
func (all suspendedValues) has(p mirror.Planned) bool {
	s, known := all[p.Path]
	return known && !s.Lifted && s.Version == p.Version.String()
}

// refusalOf returns the host that has refused a change which consists of suspended values only. It returns false for any other change.
func (all suspendedValues) refusalOf(change []mirror.Planned) (by wave.Blocker, refused bool) {
	for _, p := range change {
		if !all.has(p) {
			return by, false
		}
		by = all[p.Path].By
		by.Path = p.Path
		by.Earlier = false
	}
	return by, by.Refused
}

// suspended returns the records of the gate's mirror. Both gates get the same map, which nobody may change.
func (g *Gate) suspended() suspendedValues {
	return g.memory.get(mirrorOf(g.dir) + asideSuffix).Suspended
}

// lifted returns the values whose suspension has ended. The mirror sends them to the second gate again.
func (g *Gate) lifted() []mirror.Planned {
	return g.suspended().where(func(s suspendedValue) bool { return s.Lifted })
}

// updateSuspended lets edit change a copy of the records, and saves that copy if it differs.
func (g *Gate) updateSuspended(edit func(suspendedValues)) {
	g.memory.update(mirrorOf(g.dir)+asideSuffix, func(m *gateMemory) bool {
		before := m.Suspended
		m.Suspended = suspendedValues{}
		maps.Copy(m.Suspended, before)
		edit(m.Suspended)
		return !maps.Equal(before, m.Suspended)
	})
}

// noteSuspensions updates the records after a gate has opened for a change, or has stopped it. Only the second gate suspends values.
// Like the mirror, it picks all values that were written together with the refused path, or the whole change if that path is not known.
func (g *Gate) noteSuspensions(change []mirror.Planned, d decision) {
	culprit, known := versionsOf(change)[d.Culprit]
	d.stoppedBy.Silent = 0 // this duration grows, so each look would have to save the records
	g.updateSuspended(func(all suspendedValues) {
		for _, p := range change {
			blamed := !known || p.Version.Write == culprit.Write
			switch {
			case d.Take:
				delete(all, p.Path)
			case d.Held && blamed && g.isSecond():
				all[p.Path] = suspendedValue{Version: p.Version.String(), By: d.stoppedBy}
			}
		}
	})
}

// reviewSuspensions lifts the suspensions whose reason has ended, and forgets the values that the store has replaced. The second gate
// calls it whenever it looks at its change. It asks other hosts at most every 15 seconds, and blocks while it does.
func (g *Gate) reviewSuspensions(ctx context.Context, hosts map[wave.ID]p2p.PeerStatus) {
	suspended := g.suspended()
	if len(suspended) == 0 || time.Since(g.reviewedAt) < wave.AskHeld || !g.cannotAsk().IsZero() {
		return
	}
	g.reviewedAt = time.Now()
	stored, err := state.StoredAt(g.Store, slices.Collect(maps.Keys(suspended)))
	if err != nil { // the store fails only when the agent shuts down
		return
	}
	byHost := map[wave.ID][]mirror.Planned{}
	for _, p := range suspended.where(func(s suspendedValue) bool { return !s.Lifted }) {
		id := suspended[p.Path].By.Host
		byHost[id] = append(byHost[id], p)
	}
	var free []mirror.Planned
	for id, values := range byHost {
		switch {
		case id == wave.ID{}: // another mirror of this host had stopped them; they are free once no gate here stops their write
			free = append(free, slices.DeleteFunc(values, g.claims.stops)...)
		case hosts[id].Member: // a host that has left the network is not asked, so its refusal stands
			free = append(free, g.passedAt(ctx, hosts[id].Peer, values)...)
		}
	}
	g.updateSuspended(func(all suspendedValues) {
		for _, p := range free {
			all[p.Path] = suspendedValue{Version: p.Version.String(), Lifted: true}
		}
		maps.DeleteFunc(all, func(path string, s suspendedValue) bool { return stored[path].Version.String() != s.Version })
	})
}

// passedAt asks a host about values, and returns those that it no longer refuses. Either they have passed there, or the host had
// refused another path of the same write, and works again.
func (g *Gate) passedAt(ctx context.Context, host record.PublicKey, values []mirror.Planned) (passed []mirror.Planned) {
	rights := g.Store.Policy()
	readable := slices.DeleteFunc(values, func(p mirror.Planned) bool { return !rights.MayReadPath(host, p.Path) })
	for page := range slices.Chunk(readable, state.MaxPaths) {
		answer, _, err := g.askPage(ctx, host, page, nil)
		if err != nil {
			break
		}
		all := answer.Kind == wave.Healthy && !answer.Partial // such an answer need not list its paths
		for _, p := range page {
			if all || isRepair(answer.Answer) || slices.Contains(answer.passed, p.Path) {
				passed = append(passed, p)
			}
		}
	}
	return passed
}
