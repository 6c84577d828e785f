package crdtstore

import (
	"context"
	"slices"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// handOver asks another host about the values that this one may no longer read, and erases those that it confirms, as an agent does.
func (n *simNode) handOver(to *simNode) {
	var asked, confirmed []record.Want
	err := n.store.Withdrawn(context.Background(), func(c Copy) error {
		if slices.Contains(c.Holders, to.key) {
			asked = append(asked, c.Want)
		}
		return nil
	})
	if err != nil {
		n.sim.failf("%s: withdrawn values: %v", n.name, err)
	}
	if len(asked) == 0 {
		return
	}
	held, err := to.store.Holding(n.key, time.UnixMilli(n.sim.now), asked)
	if err != nil {
		n.sim.failf("%s: holding: %v", to.name, err)
	}
	for i, w := range asked {
		if held[i] {
			confirmed = append(confirmed, w)
		}
	}
	erase := apply.NewTask(func(t *apply.Turn) error { return t.EraseWithdrawn(confirmed) })
	n.others = append(n.others, erase.Done)
	n.store.loop.Add(erase)
	n.drive()
}

// mayHide reports whether the host may still have values of a path that it may not read, within seven days of the policy. That is one
// due value at most. It has to count, and a reader has to remain, but none may have confirmed it.
func (n *simNode) mayHide(path string) bool {
	m, r, now := n.sim.model, n.rights(), n.store.clock.Milli()
	var shown []record.Version // by the remaining readers
	for i := range n.sim.keys {
		if !r.member[i] || !m.reads(r, i, path) {
			continue
		}
		shown = append(shown, record.Version{}) // the hostile member confirms nothing
		if i != n.sim.evil {
			shown = append(shown, n.sim.nodes[i].shown()[path].Version)
		}
	}
	if r.out[n.id] || len(shown) == 0 {
		return false
	}
	confirmed, hidden, due := slices.MaxFunc(shown, record.Version.Compare), n.foreignValues(path), 0
	for _, v := range hidden {
		w := m.writes[v.Write]
		expired := m.entries[w.Slots[v.Index].Entry].Expired(now)
		if expired || v.Compare(confirmed) <= 0 || !m.allowed(r, m.number(w.Author), path, v) {
			return false
		}
		if v.HLC.Milli() <= now+view.DueAhead.Milliseconds() {
			due++
		}
	}
	return len(hidden) > 0 && due <= 1
}

// foreignValues returns the versions of a path whose values lie on the host's disk, and that it has neither written nor relayed.
func (n *simNode) foreignValues(path string) (versions []record.Version) {
	v := n.disk.View()
	defer v.Close()
	m, key := n.sim.model, n.sim.network.PathKey(path)
	err := schema.ScanSlots(v, key[:], nil, true, func(_ []byte, s *view.Slot) (bool, error) {
		if s.Has() && !s.Own && s.State != view.Stub && m.entries[s.Entry].Kind != record.KindDelete {
			versions = append(versions, s.Version)
		}
		return true, nil
	})
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	return versions
}
