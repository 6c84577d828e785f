package crdtstore

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/schema/schematest"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// noteAcknowledged notes in the model that a write is promised.
func (n *simNode) noteAcknowledged(w *simWrite, r apply.Written) {
	if r.Err != nil {
		return
	}
	m := n.sim.model
	made := m.writes[r.Version.Write]
	if made == nil || len(made.Slots) != len(w.ops) {
		n.sim.failf("%s acknowledged %s, which it did not commit", n.name, r.Version)
	}
	m.acked[r.Version.Write], n.promised[r.Version.Write] = n.id, true
	n.durable = max(n.durable, n.agent)
}

// acknowledged holds what an answer to a write must be.
func (n *simNode) acknowledged(w *simWrite, r apply.Written) {
	if n.sim.life {
		if r.Err != nil {
			n.sim.failf("%s: write: %v", n.name, r.Err)
		}
		return
	}
	n.noteAcknowledged(w, r)
	m, rights := n.sim.model, n.rights()
	if errors.Is(r.Err, ErrDenied) {
		for _, op := range w.ops {
			if !m.mayWrite(rights, w.author, op.Path, forever) {
				return
			}
		}
		n.sim.failf("%s was denied a write that the policy allows", n.name)
	}
	if r.Err != nil {
		_, unknown := errors.AsType[*UnknownError](r.Err)
		if !unknown && !errors.Is(r.Err, ErrPrecondition) && !errors.Is(r.Err, ErrNotFound) && !errors.Is(r.Err, ErrNoPolicy) {
			n.sim.failf("%s: write: %v", n.name, r.Err)
		}
		return
	}
	n.sim.tracef("%s wrote %s", n.name, r.Version)
	made := m.writes[r.Version.Write]
	for i, op := range w.ops {
		e := m.entries[made.Slots[i].Entry]
		if e == nil || e.Path != op.Path || !bytes.Equal(e.Value, n.sim.entryValue(op.Value)) && op.Expires.IsZero() || m.pathOf(&made.Slots[i]) != op.Path {
			n.sim.failf("%s stored something else than %s: %v", n.name, op.Path, e)
		}
		v := r.Version
		v.Index = uint16(i)
		if old := n.before[op.Path]; !w.again() && n.lastGen == n.beforeGen && old.Compare(v) >= 0 {
			n.sim.failf("G3: %s showed %s at %s, then wrote %s", n.name, old, op.Path, v)
		}
	}
	if !w.again() && made.HLC.Milli() > n.agent+view.DueAhead.Milliseconds()+1 {
		n.sim.failf("HLC: %s wrote %s at agent time %d", n.name, r.Version, n.agent)
	}
}

func (n *simNode) rights() simRights {
	r := n.sim.model.rights(slices.Collect(maps.Keys(n.texts)))
	r.admitted = n.sim.invited >= 0 && n.store.Policy().Known(n.sim.keys[n.sim.invited])
	return r
}

// check holds the invariants that hold after every turn of a storm.
func (n *simNode) check() {
	for _, p := range n.policies() {
		n.texts[p.Hash] = true
	}
	if n.sim.life {
		return // only its ledger judges it
	}
	s := n.store
	now := s.clock.Peak()
	if now < n.agent {
		n.sim.failf("agent time of %s went back from %d to %d", n.name, n.agent, now)
	}
	n.agent = now
	if n.disk.commitN == n.stepped {
		return
	}
	started, erasedBefore := n.stepped < 0, n.erased
	n.stepped = n.disk.commitN
	n.noteOrders()
	r := n.rights()
	if p := s.Policy(); r.simPolicy != nil && (p == nil || p.Hash() != r.hash) {
		n.sim.failf("%s has another policy in force than %d", n.name, r.serial)
	}
	n.checkHeads()
	shown := n.shown()
	for path, row := range shown {
		if !started && row.Version != n.last[path] && erasedBefore.covers(n.sim.network.PathKey(path), row.Version) {
			n.sim.failf("G16: %s begins to show the erased version %s at %s", n.name, row.Version, path)
		}
	}
	if n.disk.counters().Judged == n.lastGen {
		for path, old := range n.last {
			now, ok := shown[path]
			if !ok && (n.sim.model.deletedSince(n.sim.network.PathKey(path), old, n.agent) || n.sim.model.onceReplaced(path, old, n.agent)) {
				continue // forgotten
			}
			if (!ok || old.Compare(now.Version) > 0) && !n.mayEnd(path, old) {
				n.sim.failf("G4: %s went back at %s from %s to %s\n%s", n.name, path, old, now.Version, n.sim.history(path, n.sim.nodes))
			}
		}
	}
	n.lastGen, n.last = n.disk.counters().Judged, map[string]record.Version{}
	for path, row := range shown {
		n.last[path] = row.Version
	}
	n.checkList(r)
	if c := n.disk.counters(); !c.Judging() {
		n.checkAtomic(r, shown)
	}
}

// checkHeads holds the chains against what the rows say, and go-ds-crdt's against the own chain.
func (n *simNode) checkHeads() {
	if err := n.store.checkEngine(n.store.loop.Chains.Load()); err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	v := n.disk.View()
	defer v.Close()
	if err := schematest.CheckChains(v, n.store.loop.Chains.Load()); err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
}

// shown reads the view rows and holds the counters against them.
func (n *simNode) shown() map[string]schema.Shown {
	v := n.disk.View()
	defer v.Close()
	var digest [32]byte
	var visible uint64
	out := map[string]schema.Shown{}
	err := v.Scan([]byte{'v'}, nil, false, func(k, value []byte) (bool, error) {
		row, err := schema.DecodeShown(value)
		if err != nil {
			return false, err
		}
		path := string(k[1:])
		out[path] = row
		if row.Visible {
			slot := n.sim.model.writes[row.Version.Write].Slots[row.Version.Index]
			digest = schema.AddDigest(digest, schema.DigestTerm(path, row.Version, slot.Entry))
			visible++
		}
		return true, nil
	})
	c := n.disk.counters()
	if err != nil || visible != c.Entries || digest != c.ViewDigest {
		n.sim.failf("%s: counters say %d entries, the rows %d, or the digest is wrong (%v)", n.name, c.Entries, visible, err)
	}
	return out
}

// checkList holds G6 and G7 for what readers see: everything is what somebody wrote who may, where this host may read.
func (n *simNode) checkList(r simRights) {
	m := n.sim.model
	for _, item := range n.list("/") {
		w := m.writes[item.Version.Write]
		if w == nil || int(item.Version.Index) >= len(w.Slots) {
			n.sim.failf("%s shows %s at %s, which nobody wrote", n.name, item.Version, item.Path)
		}
		slot := &w.Slots[item.Version.Index]
		author := m.number(w.Author)
		e, value := m.entries[slot.Entry], n.content(&item)
		switch {
		case m.pathOf(slot) != item.Path || item.Author != w.Author || item.Entry != slot.Entry || e == nil || !bytes.Equal(n.sim.entryValue(value), e.Value):
			n.sim.failf("%s shows something else at %s than %s says", n.name, item.Path, item.Version)
		case !m.allowed(r, author, item.Path, item.Version):
			n.sim.failf("G6: %s shows %s at %s, whose author n%d may not write there", n.name, item.Version, item.Path, author)
		case !m.reads(r, n.id, item.Path):
			n.sim.failf("G7: %s shows %s, which it may not read", n.name, item.Path)
		case w.HLC.Milli() > n.agent+view.DueAhead.Milliseconds():
			n.sim.failf("%s shows %s at %s before it is due", n.name, item.Version, item.Path)
		}
		if asked, ok := m.asked[string(value)]; author != n.sim.evil && (!ok || asked.host != author || asked.path != item.Path) {
			n.sim.failf("%s shows a value at %s that nobody asked n%d for", n.name, item.Path, author)
		}
	}
}

func (n *simNode) list(prefix string) []Item {
	snap, err := n.store.Snapshot()
	if err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	defer snap.Close()
	var items []Item
	if err := snap.List(prefix, true, func(i Item) error { items = append(items, i); return nil }); err != nil {
		n.sim.failf("%s: list: %v", n.name, err)
	}
	return items
}

// checkAtomic holds G5: of a write that shows anywhere, everything shows that is allowed and readable here, unless
// something newer does. After a policy change slots may come one by one.
func (n *simNode) checkAtomic(r simRights, shown map[string]schema.Shown) {
	m := n.sim.model
	for _, row := range shown {
		w := m.writes[row.Version.Write]
		if len(w.Slots) == 1 || n.seen[row.Version.Write] != n.disk.counters().Generation ||
			n.agent-w.HLC.Milli() > view.Horizon.Milliseconds() {
			continue
		}
		for i := range w.Slots {
			path := m.pathOf(&w.Slots[i])
			v := record.Version{HLC: w.HLC, Write: row.Version.Write, Index: uint16(i)}
			if path != "" && shown[path].Version.Compare(v) < 0 && !n.erased.covers(w.Slots[i].PathKey(), v) &&
				m.reads(r, n.id, path) && m.allowed(r, m.number(w.Author), path, v) {
				n.sim.failf("G5: %s shows a part of write %s, but not %s", n.name, v.WriteString(), path)
			}
		}
	}
}

// checkRestart holds what must be there after a start: what was acknowledged, whole writes, policies.
func (n *simNode) checkRestart() {
	m := n.sim.model
	for _, id := range m.order {
		held := n.heldSlots(id)
		if held != 0 && held != len(m.writes[id].Slots) {
			n.sim.failf("%s has %d of %d slots of write %s", n.name, held, len(m.writes[id].Slots), id)
		}
		if n.promised[id] && held == 0 && !n.superseded(id) {
			n.sim.failf("G1: %s lost write %s, which it acknowledged", n.name, id)
		}
	}
	r := n.rights()
	if p := n.store.Policy(); r.simPolicy != nil && (p == nil || p.Serial() < r.serial) {
		n.sim.failf("%s lost policy %d", n.name, r.serial)
	}
	if n.store.clock.Peak() < n.durable {
		n.sim.failf("agent time of %s went back over a restart, from %d to %d", n.name, n.durable, n.store.clock.Peak())
	}
	n.agent = n.store.clock.Peak()
}

func (n *simNode) heldSlots(id record.ID) int { return n.slotsIn(n.disk.View(), id) }

func (n *simNode) slotsIn(v disk.View, id record.ID) int {
	defer v.Close()
	w, held := n.sim.model.writes[id], 0
	for i := range w.Slots {
		if _, ok, _ := v.Get(schema.SlotKey(w.Slots[i].PathKey(), record.Version{HLC: w.HLC, Write: id, Index: uint16(i)})); ok {
			held++
		}
	}
	return held
}

// heldAnywhere reports whether a write survives if all hosts lose power now.
func (s *sim) heldAnywhere(id record.ID) bool {
	return slices.ContainsFunc(s.nodes, func(n *simNode) bool { return n.slotsIn(&memView{n.disk, n.disk.synced}, id) > 0 })
}

// checkSent holds G7 on the wire: no entry goes to who may not read it by the sender's policy.
func (n *simNode) checkSent(msg simMsg) {
	r := n.rights()
	for _, p := range n.policies() {
		if n.sim.model.policies[p.Hash] == nil {
			n.sim.failf("%s has a policy that no admin signed", n.name)
		}
	}
	hold := func(data []byte) {
		e, err := record.ParseReceived(data)
		if err != nil {
			n.sim.failf("%s sends n%d what is no entry: %v", n.name, msg.to, err)
		} else if !n.sim.model.reads(r, msg.to, e.Path()) {
			n.sim.failf("G7: %s sends n%d an entry of %s", n.name, msg.to, e.Path())
		}
		n.checkNotErased(e)
	}
	for _, p := range msg.parcels {
		for _, e := range p.Entries {
			hold(e)
		}
	}
	for i, a := range msg.answers {
		switch {
		case a.Entry == nil:
		case msg.kind != simChunks:
			hold(a.Entry)
		case n.erased.ends(msg.chunkWants[i].PathKey, msg.chunkWants[i].Version):
			n.sim.failf("G16: %s sends n%d a chunk of an erased value", n.name, msg.to)
		case !n.sim.model.reads(r, msg.to, n.sim.model.pathAt[msg.chunkWants[i].PathKey]):
			n.sim.failf("G7: %s sends n%d a chunk of %s", n.name, msg.to, n.sim.model.pathAt[msg.chunkWants[i].PathKey])
		}
	}
}

// checkDisk holds G7 at rest: no value lies where it may not be read, except at its origin. Until seven days have passed, which
// patient says, a withdrawn value may wait for a reader.
func (n *simNode) checkDisk(patient bool) string {
	if c := n.disk.counters(); c.Judging() {
		return ""
	}
	r := n.rights()
	problem := ""
	look := func(where string, data []byte) bool {
		for rest := data; problem == ""; {
			i := bytes.Index(rest, []byte(valueMark))
			if i < 0 {
				return true
			}
			end := i + len(valueMark) + 16
			value := string(rest[i:end]) //nolint:staticcheck // it is used twice more
			asked, ok := n.sim.model.asked[value]
			rest = rest[end:]
			foreign := ok && asked.host != n.id && !n.handed[value]
			if foreign && !n.sim.model.reads(r, n.id, asked.path) && (!patient || !n.mayHide(asked.path)) {
				problem = fmt.Sprintf("G7: a value of %s lies on the disk of %s in %s", asked.path, n.name, where)
			}
		}
		return false
	}
	rows := n.disk.rows.Copy() // mayHide opens a view, which would wait for this scan
	rows.Scan(func(row memRow) bool { return look(fmt.Sprintf("row %q", row.key[:1]), row.value) })
	if problem == "" {
		problem = n.checkSegments()
	}
	// A sweep that met an open view, as that of a compaction, is tried again after a moment of real time.
	if err := n.store.sweep(); err != nil {
		n.sim.failf("%s: %v", n.name, err)
	}
	for _, ref := range n.disk.chunks.refs() {
		look("a chunk", n.disk.chunks.files[ref])
		if problem == "" && !n.store.chunks.Pinned(ref) {
			problem = fmt.Sprintf("a chunk that nobody needs lies on the disk of %s", n.name)
		}
	}
	return problem
}

// checkSegments holds the rows of segments against those of slots.
func (n *simNode) checkSegments() string {
	used := make(map[uint64]uint32)
	n.disk.rows.Scan(func(row memRow) bool {
		if row.key[0] == 's' {
			if sl, err := view.Decode(record.Tag{}, record.Version{}, row.value); err == nil && sl.State == view.Elsewhere {
				used[sl.At.Segment] += contents.FrameSize + sl.At.Size
			}
		}
		return true
	})
	v := n.disk.View()
	defer v.Close()
	err := schema.EachSegment(v, func(number uint64, g schema.Segment) error {
		if g.Live != used[number] {
			return fmt.Errorf("%s counts %d bytes of segment %d, slots use %d", n.name, g.Live, number, used[number])
		}
		delete(used, number)
		return nil
	})
	if err != nil {
		return err.Error()
	}
	if len(used) > 0 {
		return fmt.Sprintf("slots of %s name segments that have no row: %v", n.name, used)
	}
	return ""
}

// policies returns the texts that the host keeps.
func (n *simNode) policies() (texts []*acl.Signed) {
	for _, text := range n.store.Policies() {
		p := n.sim.signed(text)
		if p == nil {
			n.sim.failf("%s has a policy that no admin signed", n.name)
		}
		texts = append(texts, p)
	}
	return texts
}
