package mirrors

import (
	"maps"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// Two mirrors of one application both fail with a write of which only one part is bad, and neither can tell whose it is. The repair
// then reaches only one of them. The other would keep its refusal, and so hold that repair back for ever. So between the mirrors of a
// host that have failed with the same write:
//
//  1. The refusal of one does not hold back the next change of the other. Both have loaded that write already.
//  2. When that change goes live, the refusing mirror tries its part once more.
//
// Other hosts stay stopped until both have passed.

// repair is what a mirror has last changed after a refusal. Its lists and maps are replaced, never changed.
type repair struct {
	Change  string   `json:"change,omitempty"`  // its name; empty if it has needed no turn
	Of      writeSet `json:"of,omitempty"`      // the mirror had failed with these
	With    writeSet `json:"with,omitempty"`    // the other writes of the change
	Retried []string `json:"retried,omitempty"` // the gates whose mirrors were told to try again
}

// failedWrites returns those with which a mirror has failed since it last worked, given its last verdict.
func (g *gateMemory) failedWrites(last progress.Verdict) writeSet {
	versions := g.Failed
	if last.Result == progress.ResultRefused {
		versions = slices.Concat(versions, slices.Collect(maps.Values(g.Tried)))
	}
	writes := writeSet{}
	for _, text := range versions {
		v, _ := optionalVersion(text) // a damaged one is none
		if !v.IsZero() {
			writes[v.Write.String()] = true
		}
	}
	return writes
}

// failedWrites returns those of the gate's mirror. A second gate has none.
func (g *waveGate) failedWrites() writeSet {
	memory := g.memory.get(g.dir)
	return memory.failedWrites(g.lastVerdict())
}

// noteRepair records a change that the gate lets through, if the mirror has refused the one before.
func (g *waveGate) noteRepair(change []mirror.Planned) {
	if g.lastVerdict().Result != progress.ResultRefused {
		return
	}
	next := repair{Change: nameOfChange(change), Of: g.failedWrites()}
	next.With = writesOf(remembered(change)).without(next.Of)
	g.memory.update(g.dir, func(m *gateMemory) bool {
		isNew := m.Repair.Change != next.Change
		if isNew {
			m.Repair = next
		}
		return isNew
	})
}

// noteRepairWithoutTurn records the end of a refusal whose values were replaced without a change at the gate, as by the delete of a
// new file. It must be called before the gate notes that state.
func (g *waveGate) noteRepairWithoutTurn(s *state) {
	goesOn := s.last.Result == progress.ResultOpen || s.last.Result.Ended()
	if g.lastVerdict().Result != progress.ResultRefused || !goesOn {
		return
	}
	tried := g.memory.get(g.dir).Tried
	stored, _ := storedAt(g.Store, slices.Collect(maps.Keys(tried))) // the store fails only when the agent shuts down
	for path, now := range stored {
		if now.version.String() != tried[path] {
			next := repair{Of: g.failedWrites()}
			g.memory.update(g.dir, func(m *gateMemory) bool { m.Repair = next; return true })
			return
		}
	}
}

// takeRetry reports whether the mirror is to try its refused change again. It says so once for each repair in another mirror.
func (g *waveGate) takeRetry() (due bool) {
	if g.lastVerdict().Result != progress.ResultRefused {
		return false
	}
	failed, m := g.failedWrites(), g.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	for dir, other := range m.gates {
		r := &other.Repair
		hadPart := r.With.overlaps(failed) // it has been tried with that repair
		if dir != g.dir && r.Of.overlaps(failed) && !hadPart && !slices.Contains(r.Retried, g.dir) {
			r.Retried, other.Changed, due = slices.Concat(r.Retried, []string{g.dir}), time.Now(), true
		}
	}
	if due {
		m.save()
	}
	return due
}
