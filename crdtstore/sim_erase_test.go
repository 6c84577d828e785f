package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// Erasures in the simulation. The model of a storm takes from a host only which orders it has accepted, and reads them by the
// sentences of docs/design-store.md.

// simItems has the items of some orders.
type simItems []erasure.Item

// floor returns the highest floor of a path.
func (items simItems) floor(path record.Tag) (floor record.Version) {
	for _, i := range items {
		if i.Path == path && i.IsFloor() && i.Version.Compare(floor) > 0 {
			floor = i.Version
		}
	}
	return floor
}

func (items simItems) covers(path record.Tag, v record.Version) bool {
	return v.Compare(items.floor(path)) < 0 || slices.Contains(items, erasure.Item{Path: path, Version: v, Kind: erasure.Single})
}

func (items simItems) ends(path record.Tag, v record.Version) bool {
	return items.covers(path, v) || slices.Contains(items, erasure.Item{Path: path, Version: v, Kind: erasure.Expired})
}

// noteOrders reads which orders the host has accepted.
func (n *simNode) noteOrders() {
	orders, err := n.store.Orders()
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	n.erased = nil
	for _, o := range orders {
		n.erased = append(n.erased, o.Items...)
	}
}

// erase has the admin erase a path on this host, and reports whether the order is out. It must change nothing that the host shows.
func (n *simNode) erase(path string, recursive bool) bool {
	n.drive()
	if n.store == nil {
		return false
	}
	snap, err := n.store.Snapshot()
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	plans, err := snap.PlanErasure(context.Background(), path, recursive)
	snap.Close()
	_, unknown := errors.AsType[*UnknownError](err)
	_, directory := errors.AsType[*record.PathError](err)
	if unknown || directory || errors.Is(err, ErrNoPolicy) {
		return false
	}
	if err != nil {
		n.sim.failf("%s: plan: %v", n.name, err)
	}
	var items []erasure.Item
	for _, p := range plans {
		items = append(items, p.New...)
	}
	n.sim.tracef("%s erases %s: %v", n.name, path, items)
	before, waits := n.store.loop.Stats(), n.store.loop.Stats().Unready > 0 // an erased version holds up no write
	for _, w := range erasure.Sign(n.sim.network, testKey("admin"), record.HLCFromMilli(n.sim.now), items) {
		if !n.do(func(t *apply.Turn) error { return t.PublishOrder(w) }) {
			return false
		}
	}
	if !waits && n.store.loop.Stats().ViewDigest != before.ViewDigest {
		n.sim.failf("G16: the erasure of %s has changed what %s shows", path, n.name)
	}
	return true
}

// inUse stands for mirrors that need some of the erased versions until the faults end.
func (n *simNode) inUse(_ context.Context, keys []record.Tag) (used []record.Version, complete bool) {
	for _, key := range keys {
		open, _ := n.store.loop.Open.Get(key)
		for _, v := range slices.Concat(open.Unasked, open.Spared) {
			if !n.sim.healing && n.sim.chance(2) {
				used = append(used, v)
			}
		}
	}
	return used, true
}

// runEraser makes a round of the eraser, and a purge if one is due.
func (n *simNode) runEraser() {
	if n.store == nil {
		return
	}
	err := n.store.eraseRound(context.Background(), func(fn func(*apply.Turn) error) error {
		if !n.do(fn) {
			return errPower
		}
		return nil
	})
	if err != nil {
		return
	}
	if _, due := n.store.loop.RewriteDue(); due && n.do((*apply.Turn).CondemnSegments) {
		n.do((*apply.Turn).SkipRewrite)
	}
}

// eraseSome is one step of the erasures of a storm.
func (s *sim) eraseSome(n *simNode) {
	switch s.rand.IntN(6) {
	case 0:
		n.erase(s.model.paths[s.rand.IntN(len(s.model.paths))], false)
	case 1:
		n.erase([]string{"/", "/b", "/e"}[s.rand.IntN(3)], true)
	default:
		n.runEraser()
	}
}

// successors reports whether the host knows versions of a path from its floor on that no item covers, and whether one of them is allowed.
// Unless exact is set, that includes versions whose entries will turn out to be those of other paths.
func (n *simNode) successors(path string, exact bool) (some, allowed bool) {
	m, key := n.sim.model, n.sim.network.PathKey(path)
	for _, id := range m.order {
		w := m.writes[id]
		for i, slot := range w.Slots {
			v := record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
			if !slot.Matches(m.network, path) || v.Compare(n.erased.floor(key)) < 0 || n.heldSlots(id) == 0 {
				continue
			}
			counts := !n.erased.covers(key, v) && (!exact || m.pathOf(&slot) == path)
			some = some || !n.erased.covers(key, v) || v == n.erased.floor(key)
			allowed = allowed || (counts && m.allowed(n.rights(), m.number(w.Author), path, v))
		}
	}
	return some, allowed
}

// mayEnd reports whether an erasure lets the host stop showing a version without a successor: it is a single, or the policy voids all that follow.
func (n *simNode) mayEnd(path string, v record.Version) bool {
	key := n.sim.network.PathKey(path)
	some, allowed := n.successors(path, true)
	return n.erased.covers(key, v) && (v.Compare(n.erased.floor(key)) >= 0 || (some && !allowed))
}

// mayLinger reports whether the host may still show a covered version when all have met: its successor is lost, or nobody is there to sync with.
func (n *simNode) mayLinger(path string, v record.Version) bool {
	some, allowed := n.successors(path, false)
	alone := len(n.sim.unrevoked()) == 1
	return !v.IsZero() && v.Compare(n.erased.floor(n.sim.network.PathKey(path))) < 0 && (!some || allowed || alone)
}

// checkNotErased holds G16 on the wire: no value goes out that the sender's orders end.
func (n *simNode) checkNotErased(e *record.Received) {
	if len(n.erased) == 0 {
		return
	}
	ended, counts := false, false // a hostile member may name one entry in several slots
	n.sim.model.eachVersion(func(slot *record.Slot, v record.Version) {
		if entry, _, isStub := e.As(slot.Entry); entry != nil && n.sim.model.pathOf(slot) != "" {
			gone := n.erased.covers(slot.PathKey(), v) || (!isStub && n.erased.ends(slot.PathKey(), v))
			ended, counts = ended || gone, counts || !gone
		}
	})
	if ended && !counts {
		n.sim.failf("G16: %s sends an erased entry of %s", n.name, e.Path())
	}
}

func (m *simModel) eachVersion(fn func(*record.Slot, record.Version)) {
	for _, id := range m.order {
		w := m.writes[id]
		for i := range w.Slots {
			fn(&w.Slots[i], record.Version{HLC: w.HLC, Write: id, Index: uint16(i)})
		}
	}
}

// erasedOnDisk holds G16 when all have met: the host has accepted every order, has no byte of what they end, and confirms. A version
// that lingers is the exception, and then it must not confirm.
func (n *simNode) erasedOnDisk(shown func(path string) record.Version) string {
	m, now := n.sim.model, n.store.clock.Milli()
	ended, behind, problem := map[string]*record.Entry{}, false, ""
	var others []string
	m.eachVersion(func(slot *record.Slot, v record.Version) {
		if item, ok := erasure.ItemOf(m.network, *slot); ok && n.heldSlots(v.Write) > 0 && !slices.Contains(n.erased, item) {
			problem = fmt.Sprintf("%s has not accepted %v", n.name, item)
		}
		e, key := m.entries[slot.Entry], slot.PathKey()
		lingers := n.erased.covers(key, v) && shown(m.pathOf(slot)) == v
		behind = behind || lingers
		switch {
		case e == nil || len(e.Value) == 0 || m.pathOf(slot) == "":
		case !lingers && (n.erased.covers(key, v) || (n.erased.ends(key, v) && e.Expired(now))):
			ended[markOf(e)] = e
		default:
			others = append(others, markOf(e))
		}
	})
	for mark, e := range ended {
		if !slices.Contains(others, mark) && n.hasValue(e) {
			problem = fmt.Sprintf("G16: an erased value of %s lies on the disk of %s", e.Path, n.name)
		}
	}
	obstacles, _, err := n.store.Erasing(n.erased, nil)
	if problem == "" && (err != nil || behind != (len(obstacles) > 0)) {
		problem = fmt.Sprintf("G16: %s has the obstacles %v, %v; a version lingers: %v", n.name, obstacles, err, behind)
	}
	return problem
}

// markOf returns what tells the value of an entry from others. For a large value that is the beginning of its list of chunks.
func markOf(e *record.Entry) string { return string(e.Value[:min(len(e.Value), len(valueMark)+16)]) }

func (n *simNode) hasValue(e *record.Entry) bool {
	if list, large := e.Chunks(); large {
		return slices.Contains(n.disk.chunks.refs(), chunks.Ref{Path: n.sim.network.PathKey(e.Path), ID: list.Chunks[0]})
	}
	return n.disk.has([]byte(markOf(e)))
}

// erase has the admin of a life erase a path on a host, also while one is cut off. All that was written before the last change that
// has reached the host is erased.
func (l *life) erase(n *simNode) {
	k := l.rand.IntN(len(l.model.paths))
	path := l.model.paths[k]
	last := l.ledger.last(path, n.id)
	if last == nil || last.doubtful || !l.policy.read[n.id][k] || !n.erase(path, false) {
		return
	}
	for _, t := range l.ledger[path][:slices.Index(l.ledger[path], last)] {
		t.erased = true
	}
}

// checkErased requires that no host without damage has a byte of an erased value, once all have met.
func (l *life) checkErased() {
	for _, n := range l.hosts() {
		n.runEraser()
		for path, changes := range l.ledger {
			for _, t := range changes {
				repeated := slices.ContainsFunc(changes, func(o *told) bool { return !o.erased && o.value == t.value })
				if t.erased && t.value != "" && !repeated && !n.flipped && n.disk.has([]byte(t.value[:len(valueMark)+16])) {
					l.failf("G16: %s has the erased value %.32q of %s\n%s", n.name, t.value, path, l.history(path, l.hosts()))
				}
			}
		}
	}
}
