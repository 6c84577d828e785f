package apply

import (
	"slices"

	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// An agent deletes what a mark replaces: first the blocks, and with them the slots that are in no other chain. It may still need one
// of those writes (stay.go). Such a block stays until a later sweep.

// sweeping is what the apply loop notes while replaced blocks are being dropped.
type sweeping struct {
	taken    map[record.ID]bool // writes that came meanwhile, which the sweep does not see; nil: there is no sweep
	outdated bool               // marks came meanwhile
	shown    bool               // something that is replaced is still shown
	orphans  orphans
}

// BeginSweep returns the chains of which replaced blocks may be here, with the number of the last one. swept says up to
// where earlier sweeps left nothing. Unless there are none, DropBlock and EndSweep follow.
func (t *Turn) BeginSweep(swept map[chain.ID]uint64) map[chain.ID]uint64 {
	chains := make(map[chain.ID]uint64)
	for id := range t.chains.Ends {
		if m := t.chains.Marks[id]; m.Seq > swept[id] {
			chains[id] = m.Seq
		}
	}
	t.loop.sweeping = sweeping{} // the last one may have been cut off
	if len(chains) > 0 {
		t.loop.sweeping.taken = make(map[record.ID]bool)
	} else {
		t.loop.showsReplaced.Store(false)
		t.loop.alarmOrphans(orphans{})
	}
	return chains
}

// EndSweep ends what BeginSweep began.
func (t *Turn) EndSweep() {
	t.loop.showsReplaced.Store(t.loop.sweeping.shown || t.loop.sweeping.outdated)
	t.loop.alarmOrphans(t.loop.sweeping.orphans)
	t.loop.sweeping = sweeping{}
}

// DropChain forgets a chain of which nothing is left.
func (t *Turn) DropChain(id chain.ID, replaced uint64) {
	delete(t.loop.heardBefore, id)
	if t.chains.Ends[id].Seq <= replaced {
		t.changeChains(func(s *chain.State) { delete(s.Ends, id) })
	}
}

// SweepTimes are the times by which a sweep judges the blocks of one chain, in Unix milliseconds.
type SweepTimes struct {
	CaughtUp int64 // agent time at which the last complete sync began; 0: that time cannot be trusted
	Marked   int64 // the date of the chain's mark, by the clock of its author; 0: not known
}

// DropBlock drops a replaced block with the writes that stand nowhere else, unless something of them must stay.
func (t *Turn) DropBlock(b *record.Block, elsewhere func(write record.ID) bool, at SweepTimes) (dropped bool, err error) {
	published := func(id record.ID) bool { return elsewhere(id) || t.loop.sweeping.taken[id] }
	if err := t.repeatOwn(b, published); err != nil {
		return false, err
	}
	if err := t.repeatOrders(b, published); err != nil {
		return false, err
	}
	var slots []*view.Slot
	gone := make(map[record.ID]bool)
	for _, w := range b.Writes {
		id := w.ID()
		if published(id) || gone[id] || w.Marks(t.loop.Network) != nil {
			continue
		}
		stored, err := t.storedSlots(w, id)
		if err != nil {
			return false, err
		}
		slots, gone[id] = append(slots, stored...), true
	}
	needed := false
	for _, s := range slots { // all of them: an orphan is reported or ended even if its block stays
		stays, err := t.stay(s, b, gone, at)
		if err != nil {
			return false, err
		}
		needed = needed || stays
	}
	if needed {
		return false, nil
	}
	for _, s := range slots {
		if err := t.dropSlot(s); err != nil {
			return false, err
		}
	}
	t.dropFromChain(b)
	t.rows.Delete(schema.BlockKey(b.Digest))
	t.loop.counters.Blocks--
	return true, nil
}

// storedSlots reads the slots of a write as their rows say, without their paths.
func (t *Turn) storedSlots(w *record.Write, id record.ID) (slots []*view.Slot, err error) {
	for i := range w.Slots {
		key, v := w.Slots[i].PathKey(), record.Version{HLC: w.HLC, Write: id, Index: uint16(i)}
		if t.rows.Changes(schema.SlotKey(key, v)) { // dropped in this turn
			continue
		}
		s, err := schema.ReadSlot(t.view, key, v)
		if err != nil {
			return nil, err
		}
		if s != nil {
			slots = append(slots, s)
		}
	}
	return slots, nil
}

// dropSlot drops a slot. Only if something of it is held or wanted, the path has to be judged again: that is the costly part.
func (t *Turn) dropSlot(s *view.Slot) error {
	key := s.PathKey()
	if u := t.loop.unready.Get(s.Version.Write); u != nil {
		t.dropUnready(u)
	}
	if record.IsSighting(s.Tags) {
		t.loop.sightings = nil
	}
	t.loop.countOrderSlot(s, -1)
	if t.withheld(s) && t.counted(key) {
		t.loop.counters.Withheld--
	}
	if s.State != view.Absent && s.State != view.Void || t.loop.Wants.Has(key, s.Version) {
		p, err := t.path(key, true)
		if err != nil {
			return err
		}
		if held := p.find(s.Version); held != nil {
			if _, err := t.nameOf(p); err != nil { // while something tells it
				return err
			}
			if err := t.dropEntry(held); err != nil {
				return err
			}
		}
		p.dirty = true
	}
	if p := t.paths[key]; p != nil {
		p.slots = slices.DeleteFunc(p.slots, func(o *view.Slot) bool { return o.Version == s.Version })
	}
	t.rows.Delete(schema.SlotKey(key, s.Version))
	t.loop.Newest.Remove(s)
	return nil
}
