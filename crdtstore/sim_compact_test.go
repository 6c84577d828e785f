package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"

	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// compact has a host replace its chains, and drop what others have replaced.
func (n *simNode) compact() {
	s := n.store
	do := func(fn func(*apply.Turn) error) error {
		r := apply.NewTask(fn)
		s.loop.Add(r)
		n.drive()
		if n.store != s {
			return errPower
		}
		return <-r.Done
	}
	n.sim.tracef("compact %s", n.name)
	s.compactor.WindowWrites = 5
	err := s.compactor.Renew(context.Background(), do)
	n.stays = errors.Is(err, ErrHistoryStays)
	if err == nil || n.stays {
		_, err = s.compactor.Sweep(do)
	}
	if err != nil && !errors.Is(err, errPower) {
		n.sim.failf("%s: compact: %v", n.name, err)
	}
}

// months goes on with the same hosts, faults and compactions for some weeks, and then holds that history ends.
func (s *sim) months() {
	for range 2 {
		s.healing = false
		for range s.steps / 2 {
			s.now += int64(s.rand.IntN(40))
			s.act()
			s.deliver()
			if n := s.nodes[s.rand.IntN(len(s.nodes))]; n.store != nil && s.chance(12) {
				n.compact()
			}
		}
		s.heal()
	}
	for _, days := range []int64{8, 100, 8, 8} {
		for _, n := range s.unrevoked() {
			n.compact()
		}
		s.converge(false)
		s.now += days * 24 * 3600_000
		s.converge(false)
	}
	for _, n := range s.unrevoked() {
		n.checkEnded()
	}
}

// checkEnded holds that of the hosts' chains only what counts is left: on all hosts, and no slot of anything else.
func (n *simNode) checkEnded() {
	v := n.disk.View()
	defer v.Close()
	held := map[record.ID]bool{}
	blocks := map[record.PublicKey]int{}
	_ = v.Scan([]byte{'b'}, nil, false, func(_, raw []byte) (bool, error) { // fn returns no error
		if b, err := record.ParseBlock(bytes.Clone(raw)); err == nil {
			blocks[b.Origin]++
			for _, w := range b.Writes {
				held[w.ID()] = true
			}
		}
		return true, nil
	})
	for _, o := range n.sim.unrevoked() {
		if o.stays { // as when all members but one are gone
			continue
		}
		most := 2 + len(n.sim.model.paths)
		if o.id == n.sim.invited {
			most *= 2 // its sightings stand in blocks of their own, between others
		}
		if blocks[o.key] > most {
			n.sim.failf("%s holds %d blocks of %s, which replaced its chains", n.name, blocks[o.key], o.name)
		}
	}
	_ = v.Scan([]byte{'s'}, nil, false, func(k, _ []byte) (bool, error) {
		if _, version, _ := schema.ParseSlotKey(k); !held[version.Write] {
			n.sim.failf("%s has a slot of %s, which is in no block", n.name, version)
		}
		return true, nil
	})
	simBlocksLeft.Add(int64(len(held)))
	simWrites.Add(int64(len(n.sim.model.order)))
}

var simBlocksLeft, simWrites atomic.Int64

// superseded reports whether a host has something above each slot of a write, or had a delete there that it forgot.
func (n *simNode) superseded(id record.ID) bool {
	v := n.disk.View()
	defer v.Close()
	w := n.sim.model.writes[id]
	for i := range w.Slots {
		key, own := w.Slots[i].PathKey(), record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
		above := n.sim.model.deletedSince(key, own, n.sim.now)
		_ = v.Scan(schema.SlotKey(key, own)[:17], nil, true, func(k, _ []byte) (bool, error) { // fn returns no error
			_, top, _ := schema.ParseSlotKey(k)
			above = above || top.Compare(own) > 0
			return false, nil
		})
		if !above {
			return false
		}
	}
	return true
}

// deletedSince reports whether a delete, or a value that expired, has been the last word on a path for long.
func (m *simModel) deletedSince(path record.Tag, v record.Version, now int64) bool {
	for _, id := range m.order {
		w := m.writes[id]
		for i := range w.Slots {
			e := m.entries[w.Slots[i].Entry]
			later := record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
			if w.Slots[i].PathKey() == path && later.Compare(v) >= 0 && e != nil && (e.Kind == record.KindDelete || e.Expired(now)) &&
				now-w.HLC.Milli() > deletesKept.Milliseconds() {
				return true
			}
		}
	}
	return false
}

// history returns what was written at a path, and who holds what of it.
func (s *sim) history(path string, hosts []*simNode) string {
	var b strings.Builder
	key := s.network.PathKey(path)
	for _, id := range s.model.order {
		w := s.model.writes[id]
		for i := range w.Slots {
			if s.model.pathOf(&w.Slots[i]) != path {
				continue
			}
			v, kind := record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}, record.Kind(0)
			if e := s.model.entries[w.Slots[i].Entry]; e != nil {
				kind = e.Kind
			}
			fmt.Fprintf(&b, "%.26s %d hours ago by n%d, kind %d, allowed %v:", v, (s.now-w.HLC.Milli())/3600_000, s.model.number(w.Author), kind,
				s.model.allowed(hosts[0].rights(), s.model.number(w.Author), path, v))
			for _, n := range hosts {
				rows := n.disk.View()
				if raw, ok, _ := rows.Get(schema.SlotKey(key, v)); ok {
					sl, _ := view.Decode(key, v, raw)
					fmt.Fprintf(&b, " %s state %d own %v,", n.name, sl.State, sl.Own)
				}
				rows.Close()
			}
			b.WriteString("\n")
		}
	}
	return b.String()
}

// onceReplaced reports whether a version was replaced for longer than the history reaches by one that some policy allowed: the
// policy now may not allow that any more, and then both are gone.
func (m *simModel) onceReplaced(path string, v record.Version, now int64) bool {
	for _, id := range m.order {
		w := m.writes[id]
		later := record.Version{HLC: w.HLC, Write: id}
		if later.Compare(v) <= 0 || now-w.HLC.Milli() <= view.Horizon.Milliseconds() {
			continue
		}
		for i := range w.Slots {
			for _, p := range m.policies {
				if m.pathOf(&w.Slots[i]) == path && m.allowed(simRights{p, make([]bool, len(m.who)), true}, m.number(w.Author), path, later) {
					return true
				}
			}
		}
	}
	return false
}
