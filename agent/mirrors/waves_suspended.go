package mirrors

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A value that the second gate holds leaves that gate, so that later ones can pass. But a refusal is not final: a retry may succeed, or
// another value may turn out to be the cause. So the gate records who has stopped the value, and goes on asking that host. Once it has
// passed there, the hold is lifted, and the value waits for a turn like a new one. Silence lifts nothing.

// suspendedValue is a value that the second gate has held.
type suspendedValue struct {
	Version string       `json:"version"`
	By      wave.Blocker `json:"by,omitzero"` // zero: another mirror of this host
	Lifted  bool         `json:"lifted,omitempty"`
}

// suspendedValues has them by path.
type suspendedValues map[string]suspendedValue

// where returns the versions of those that match.
func (all suspendedValues) where(matches func(suspendedValue) bool) (values []mirror.Planned) {
	for path, h := range all {
		if v, _, err := record.ParseVersion(h.Version); err == nil && matches(h) {
			values = append(values, mirror.Planned{Path: path, Version: v})
		}
	}
	sortNewestFirst(values)
	return values
}

// has reports whether a version is still held.
func (all suspendedValues) has(p mirror.Planned) bool {
	h, known := all[p.Path]
	return known && !h.Lifted && h.Version == p.Version.String()
}

// refusalOf returns the refusal of a change that consists of held values; false if it has others.
func (all suspendedValues) refusalOf(change []mirror.Planned) (by wave.Blocker, refused bool) {
	for _, p := range change {
		if !all.has(p) {
			return by, false
		}
		by = all[p.Path].By
		by.Path, by.Earlier = p.Path, false
	}
	return by, by.Refused
}

// suspended returns what the second gate of this mirror has held. Nobody may change it.
func (g *waveGate) suspended() suspendedValues {
	return g.memory.get(mirrorOf(g.dir) + asideSuffix).Suspended
}

// lifted returns the values for mirror.Mirror.LiftHolds.
func (g *waveGate) lifted() []mirror.Planned {
	return g.suspended().where(func(h suspendedValue) bool { return h.Lifted })
}

// updateSuspended saves what fn makes of a copy of the held values.
func (g *waveGate) updateSuspended(fn func(suspendedValues)) {
	g.memory.update(mirrorOf(g.dir)+asideSuffix, func(m *gateMemory) bool {
		before := m.Suspended
		m.Suspended = suspendedValues{}
		maps.Copy(m.Suspended, before)
		fn(m.Suspended)
		return !maps.Equal(before, m.Suspended)
	})
}

// noteSuspensions takes in the decision of either gate. Like the mirror, it holds the write of the culprit, or all if that is not known.
func (g *waveGate) noteSuspensions(about []mirror.Planned, d decision) {
	culprit, known := versionsOf(about)[d.Culprit]
	d.stoppedBy.Silent = 0 // it grows with each look
	g.updateSuspended(func(all suspendedValues) {
		for _, p := range about {
			blamed := !known || p.Version.Write == culprit.Write
			switch {
			case d.Take:
				delete(all, p.Path)
			case d.Held && blamed && g.aside == nil:
				all[p.Path] = suspendedValue{Version: p.Version.String(), By: d.stoppedBy}
			}
		}
	})
}

// reviewSuspensions lifts the holds whose reason has ended, and forgets values that are gone. The second gate calls it in each look.
func (g *waveGate) reviewSuspensions(ctx context.Context, hosts map[wave.ID]p2p.PeerStatus) {
	held := g.suspended()
	if len(held) == 0 || time.Since(g.reviewedAt) < wave.AskHeld || g.cannotAsk() != "" {
		return
	}
	g.reviewedAt = time.Now()
	stored, err := storedAt(g.Store, slices.Collect(maps.Keys(held)))
	if err != nil { // the agent stops
		return
	}
	byHost := map[wave.ID][]mirror.Planned{}
	for _, p := range held.where(func(h suspendedValue) bool { return !h.Lifted }) {
		id := held[p.Path].By.Host
		byHost[id] = append(byHost[id], p)
	}
	var free []mirror.Planned
	for id, values := range byHost {
		switch {
		case id == wave.ID{}:
			free = append(free, slices.DeleteFunc(values, g.claims.stops)...)
		case hosts[id].Member: // a refusal stands after its host has left
			free = append(free, g.passedAt(ctx, hosts[id].Peer, values)...)
		}
	}
	g.updateSuspended(func(all suspendedValues) {
		for _, p := range free {
			all[p.Path] = suspendedValue{Version: p.Version.String(), Lifted: true}
		}
		maps.DeleteFunc(all, func(path string, h suspendedValue) bool { return stored[path].version.String() != h.Version })
	})
}

// passedAt asks a host about values, and returns the ones that it has passed, or whose refused part it has repaired.
func (g *waveGate) passedAt(ctx context.Context, host record.PublicKey, values []mirror.Planned) (passed []mirror.Planned) {
	rights := g.Store.Policy()
	readable := slices.DeleteFunc(values, func(p mirror.Planned) bool { return !rights.MayReadPath(host, p.Path) })
	for page := range slices.Chunk(readable, wavesPaths) {
		answer, _, err := g.askPage(ctx, host, page, nil)
		if err != nil {
			break
		}
		all := answer.Kind == wave.Healthy && !answer.Partial // an earlier release names no paths
		for _, p := range page {
			if all || isRepair(answer.Answer) || slices.Contains(answer.passed, p.Path) {
				passed = append(passed, p)
			}
		}
	}
	return passed
}
