package gates

import (
	"maps"
	"slices"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// A refusal ends when its host answers that it is healthy. A host that has refused another part of a write, such as its own certificate,
// can never pass the paths of the asking host. Nor does its silence about the write prove a repair: the mirror may have stopped. So it
// records each refusal that it has given for other paths, and answers that it is healthy once the mirror works again. That answer is
// partial, so it only ends the refusal, and opens no step.

// maxRefusedParts is how many refused parts a gate remembers. The oldest ones go first.
const maxRefusedParts = 4 * state.MaxPaths

// refusedPart is the part of a write whose refusal has stopped a host that lacks its path.
type refusedPart struct {
	Path     string `json:"path"`
	Write    string `json:"write"`
	Repaired bool   `json:"repaired,omitempty"` // the mirror has worked since
}

// noteRefusedParts records the parts by which a mirror has stopped a change that has none of its paths.
func (m *waveMemory) noteRefusedParts(refuser *gatedState, change []mirror.Planned) {
	writes := writesOf(change)
	var parts []refusedPart
	for _, p := range refuser.reachedBy(refuser.gate.versions()) {
		part := refusedPart{Path: p.Path, Write: p.Version.Write.String()}
		if writes[part.Write] {
			parts = append(parts, part)
		}
	}
	m.update(refuser.gate.dir, func(g *gateMemory) (changed bool) {
		for _, part := range parts {
			stands := func(old refusedPart) bool { return old.Write == part.Write && !old.Repaired }
			if slices.ContainsFunc(g.RefusedParts, stands) { // one path stands for a write
				continue
			}
			kept := g.RefusedParts[max(0, len(g.RefusedParts)+1-maxRefusedParts):]
			g.RefusedParts, changed = slices.Concat(kept, []refusedPart{part}), true
		}
		return changed
	})
}

// hasRefusedAPart reports whether one of some mirrors has stopped a write of a change, even if it works again by now.
func hasRefusedAPart(mirrors []gatedState, change []mirror.Planned) bool {
	writes := writesOf(change)
	return slices.ContainsFunc(mirrors, func(m gatedState) bool {
		return slices.ContainsFunc(m.gate.RefusedParts, func(p refusedPart) bool { return writes[p.Write] })
	})
}

// repairParts notes that the mirror works, and has no change left that it refuses.
func (g *gateMemory) repairParts() (changed bool) {
	if !slices.ContainsFunc(g.RefusedParts, func(p refusedPart) bool { return !p.Repaired }) {
		return false
	}
	g.RefusedParts = slices.Clone(g.RefusedParts)
	for i := range g.RefusedParts {
		g.RefusedParts[i].Repaired = true
	}
	return true
}

// refusedParts returns those of all gates, whether or not their mirrors run. It returns none, and needsPass, if a gate has let a version
// of the change itself through, since only a pass ends the refusal of that.
func (m *waveMemory) refusedParts(change []mirror.Planned) (parts []refusedPart, needsPass bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, g := range m.gates {
		if slices.ContainsFunc(change, func(p mirror.Planned) bool { return g.Tried[p.Path] == p.Version.String() }) {
			return nil, true
		}
		parts = append(parts, g.RefusedParts...)
	}
	return parts, false
}

// partsRepairedWithoutTurn returns the paths that a mirror has tried together with a part of a change, that the change lacks, and that
// the store has replaced since. A rollout of such a path gives a template all its values at once, so they get no other turn.
func (h *Host) partsRepairedWithoutTurn(change []mirror.Planned, mirrors []gatedState) (parts []refusedPart, err error) {
	own := versionsOf(change)
	for _, m := range mirrors {
		tried := m.gate.Tried
		shared := slices.IndexFunc(change, func(p mirror.Planned) bool { return tried[p.Path] == p.Version.String() })
		if shared < 0 {
			continue
		}
		stored, err := state.StoredAt(h.Store, slices.Collect(maps.Keys(tried)))
		if err != nil {
			return nil, err
		}
		for path, now := range stored {
			if own[path].IsZero() && now.Version.String() != tried[path] {
				parts = append(parts, refusedPart{Path: path, Write: change[shared].Version.Write.String(), Repaired: true})
			}
		}
	}
	return parts, nil
}

// withRepairs returns the answer about a change, given that this host may have refused other parts of its writes earlier.
//
// If this host mirrors the change too, it usually ends its refusal by passing the change. But if it waits for the asker to go first, both
// would wait for ever. So it then reports the repair without a pass.
func (h *Host) withRepairs(r reply, change []mirror.Planned, mirrors []gatedState, asker wave.ID) (wave.Answer, error) {
	a := r.Answer
	cannotUseTurn := slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.gate.last.unused })
	takesNoPart := a.Kind == wave.NotParticipating && (!a.Queued || cannotUseTurn) && a.Grounds == 0
	stoppedByOther := a.Obstacle.Refused && a.Obstacle.Host != asker // the asker may learn that only from this answer
	comesLater := a.Kind == wave.Waits && a.Queued && !stoppedByOther && slices.ContainsFunc(mirrors, waitsFor(asker))
	if !takesNoPart && !comesLater {
		return a, nil
	}
	// A version can be in place without counting as a pass, such as one to which a rollout has gone back. No further pass will come.
	open := slices.DeleteFunc(slices.Clone(change), func(p mirror.Planned) bool { return slices.Contains(r.passed, p.Path) })
	parts, needsPass := h.memory.refusedParts(open)
	if takesNoPart && !needsPass {
		repaired, err := h.partsRepairedWithoutTurn(change, mirrors)
		if err != nil {
			return a, err
		}
		parts = append(parts, repaired...)
	}
	if len(parts) == 0 {
		return a, nil
	}
	skips, err := skippedBy(h.Store, change)
	if err != nil {
		return a, err
	}
	writes, own := writesOf(slices.Concat(change, skips)), versionsOf(change)
	parts = slices.DeleteFunc(parts, func(p refusedPart) bool { return !writes[p.Write] })
	stands := func(p refusedPart) bool { return !p.Repaired || !own[p.Path].IsZero() }
	if len(parts) == 0 || slices.ContainsFunc(parts, stands) {
		return a, nil
	}
	return wave.Answer{Kind: wave.Healthy, Partial: true}, nil // without For, the asking host waits for its hold
}

// isRepair reports whether an answer is that of withRepairs. Any other healthy host says for how long it has been so.
func isRepair(a wave.Answer) bool { return a.Kind == wave.Healthy && a.Partial && a.For == 0 }
