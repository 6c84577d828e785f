package gates

import (
	"maps"
	"slices"
	"time"

	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

// Two mirrors of one application both fail with a write of which only one part is bad, and neither can tell whose it is. The repair
// then reaches only one of them. The other would keep its refusal, and so hold that repair back for ever. So between the mirrors of a
// host that have failed with the same write:
//
//  1. The refusal of one does not hold back the next change of the other. Both have loaded that write already.
//  2. When the files of that change are in place, the refusing mirror tries its part once more. It does not wait for their verdict, which
//     may need that part.
//
// Other hosts stay stopped until both have passed.

// repair is what a mirror has last changed after a refusal. Its lists and maps are replaced, never changed.
type repair struct {
	Change  string   `json:"change,omitempty"`  // its name; empty if it has needed no turn
	Of      writeSet `json:"of,omitempty"`      // the mirror had failed with these
	With    writeSet `json:"with,omitempty"`    // the other writes of the change
	Retried []string `json:"retried,omitempty"` // the gates whose mirrors were told to try again

	Before *refusedFiles `json:"before,omitempty"` // what the repair has yet to replace; nil: it is in place
}

// refusedFiles describes the directory of a mirror that has refused a change.
type refusedFiles struct {
	Newest uint64 `json:"newest,omitempty"` // the number of its last change that has not passed; 0: there is none
	Lacks  bool   `json:"lacks,omitempty"`  // the refused change is not in place, as after a rollback
}

func refusedFilesOf(s *state.Mirror) *refusedFiles {
	f := &refusedFiles{Lacks: s.Last.Change == 0}
	for _, v := range s.Unsettled {
		f.Newest = max(f.Newest, v.Change)
	}
	return f
}

// areReplacedIn reports whether the mirror has later files in a state. An open verdict is not enough, since it begins before the check.
func (f *refusedFiles) areReplacedIn(s *state.Mirror) bool {
	now := refusedFilesOf(s)
	caughtUp := f.Lacks && !now.Lacks // a repair that restores the old values changes no file
	return s.Last.Result.Ended() || now.Newest > f.Newest || caughtUp
}

// refusedFiles describes the directory as the gate last saw it.
func (g *Gate) refusedFiles() *refusedFiles {
	g.mu.Lock()
	defer g.mu.Unlock()
	return refusedFilesOf(&g.noted.state)
}

// failedWrites returns those with which a mirror has failed since it last worked, given its last verdict.
func (g *gateMemory) failedWrites(last progress.Verdict) writeSet {
	versions := g.Failed
	if last.Result == progress.ResultRefused {
		versions = slices.Concat(versions, slices.Collect(maps.Values(g.Tried)))
	}
	writes := writeSet{}
	for _, text := range versions {
		v, _ := state.OptionalVersion(text) // a damaged one is none
		if !v.IsZero() {
			writes[v.Write.String()] = true
		}
	}
	return writes
}

// failedWrites returns those of the gate's mirror. A second gate has none.
func (g *Gate) failedWrites() writeSet {
	memory := g.memory.get(g.dir)
	return memory.failedWrites(g.lastVerdict())
}

// noteRepair records a change that the gate lets through, if the mirror has refused the one before.
func (g *Gate) noteRepair(change []mirror.Planned) {
	if g.lastVerdict().Result != progress.ResultRefused {
		return
	}
	next := repair{Change: nameOfChange(change), Of: g.failedWrites(), Before: g.refusedFiles()}
	next.With = writesOf(state.Remembered(change)).without(next.Of)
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
func (g *Gate) noteRepairWithoutTurn(s *state.Mirror) {
	goesOn := s.Last.Result == progress.ResultOpen || s.Last.Result.Ended()
	if g.lastVerdict().Result != progress.ResultRefused || !goesOn {
		return
	}
	tried := g.memory.get(g.dir).Tried
	stored, _ := state.StoredAt(g.Store, slices.Collect(maps.Keys(tried))) // the store fails only when the agent shuts down
	for path, now := range stored {
		if now.Version.String() != tried[path] {
			next := repair{Of: g.failedWrites(), Before: g.refusedFiles()}
			g.memory.update(g.dir, func(m *gateMemory) bool { m.Repair = next; return true })
			return
		}
	}
}

// noteRepairInPlace makes the retries for a repair due once the mirror has its files.
func (g *Gate) noteRepairInPlace(s *state.Mirror) {
	g.memory.update(g.dir, func(m *gateMemory) bool {
		arrived := m.Repair.Before != nil && m.Repair.Before.areReplacedIn(s)
		if arrived {
			m.Repair.Before = nil
		}
		return arrived
	})
}

// takeRetry reports whether the mirror is to try its refused change again. It says so once for each repair in another mirror.
func (g *Gate) takeRetry() (due bool) {
	if g.lastVerdict().Result != progress.ResultRefused {
		return false
	}
	failed, m := g.failedWrites(), g.memory
	m.mu.Lock()
	defer m.mu.Unlock()
	for dir, other := range m.gates {
		r := &other.Repair
		hadPart := r.With.overlaps(failed) // it has been tried with that repair
		if dir != g.dir && r.Before == nil && r.Of.overlaps(failed) && !hadPart && !slices.Contains(r.Retried, g.dir) {
			r.Retried, other.Changed, due = slices.Concat(r.Retried, []string{g.dir}), time.Now(), true
		}
	}
	if due {
		m.save()
	}
	return due
}
