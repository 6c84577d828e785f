package apply

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"syncagent/crdtstore/internal/chain"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
)

// A mark is the word of one agent, which judged by its own clock, policy and settings. This file decides what this agent keeps of a
// write that no chain repeats:
//
//   - A slot whose entry is held for the history stays. A stub stays only above such a slot: this agent may take another version
//     for the first of a run than its author does, and would keep that block for as long as the run lasts.
//   - An erased slot stays for as long as its history would have lasted, which then still says who wrote when.
//   - The highest slot of a path stays as long as there is a lower one, which would be shown or fetched in its place.
//   - A value that is still shown is an orphan. Normally it was deleted while this agent was away, and the delete is forgotten. It
//     is reported, and goes after a week. It stays for good if a change of the policy explains why it is not repeated.
//   - A write that its author has recanted goes at once, unless this agent may have shown it in good faith (recanted.go).

// showOrphansFor is how long an orphan is shown, counted from its mark.
const showOrphansFor = view.Horizon

// standing is the place of a slot among those of its path.
type standing struct {
	highest bool // it is allowed and due, and no higher slot is
	voided  bool // if highest: the policy does not allow some higher slot
	hides   bool // if highest: there is a lower slot
}

// standingOf finds the place of a slot, as if the given writes were gone from below it. Mostly it reads one row: a path may have millions.
func (t *Turn) standingOf(s *view.Slot, gone map[record.ID]bool) (at standing, err error) {
	rules, key := t.rules(), s.PathKey()
	err = schema.ScanSlots(t.view, key[:], nil, true, func(k []byte, other *view.Slot) (bool, error) {
		switch order := other.Version.Compare(s.Version); {
		case t.rows.Changes(k): // dropped in this turn
			return true, nil
		case order > 0:
			allowed := rules.Allowed(other) && !t.erased.Items.Covers(key, other.Version)
			at.voided = at.voided || !allowed
			return !allowed || !rules.Due(other.Version), nil
		case order == 0:
			at.highest = rules.Allowed(s) && rules.Due(s.Version)
			return at.highest, nil
		}
		at.hides = !gone[other.Version.Write] && other.State != view.Void
		return !at.hides, nil
	})
	return at, err
}

// stay reports whether this agent still needs a slot of a replaced block. gone has the writes that go with the block.
func (t *Turn) stay(s *view.Slot, b *record.Block, gone map[record.ID]bool, times SweepTimes) (bool, error) {
	came := t.chains.Marks[chain.Of(b)].Came
	recanted := isAfter(s.Version.HLC, cmp.Or(times.Marked, came))
	if recanted && t.wasEarly(s.Version.HLC, chain.Of(b)) {
		return false, nil
	}
	if err := t.erased.Note(s); err != nil || s.Erased {
		return s.Has() || t.now-came < t.loop.History.Milliseconds(), err
	}
	at, err := t.standingOf(s, gone)
	switch {
	case err != nil:
		return false, err
	case !at.highest && s.State == view.Stub:
		return t.holdsBelow(s)
	case !at.highest:
		return s.Has(), nil
	case !s.Has():
		return at.hides, nil
	}
	if err := t.load(s); err != nil {
		return false, err
	}
	if !s.Visible(t.now) {
		return at.hides, nil
	}
	if t.withheld(s) { // withdrawn: it has its own time limit, and no alarm may name it
		return true, nil
	}
	switch {
	case times.CaughtUp < came: // a newer version may be on its way
	case at.voided || t.policy.Revoked(b.Origin) || t.now-came < showOrphansFor.Milliseconds():
		t.loop.sweeping.orphans.add(s)
	case recanted: // no delete has been forgotten, so the lower versions count
		return false, nil
	default:
		return false, t.void(s)
	}
	t.loop.sweeping.shown = true
	return true, nil
}

// holdsBelow reports whether the entry of a lower slot of the same path is here.
func (t *Turn) holdsBelow(s *view.Slot) (holds bool, err error) {
	key := s.PathKey()
	err = schema.ScanSlots(t.view, key[:], schema.SlotKey(key, s.Version), true, func(k []byte, other *view.Slot) (bool, error) {
		holds = other.Version != s.Version && other.Has() && !t.rows.Changes(k)
		return !holds, nil
	})
	return holds, err
}

// void ends an orphan and all lower versions of its path, as the forgotten delete would have. Their blocks may have to stay.
func (t *Turn) void(orphan *view.Slot) error {
	p, err := t.path(orphan.PathKey(), true)
	if err != nil {
		return err
	}
	if _, err := t.nameOf(p); err != nil { // while something tells it
		return err
	}
	for _, s := range p.slots {
		if s.Version.Compare(orphan.Version) > 0 || s.State == view.Void {
			continue
		}
		if err := t.voidSlot(p, s); err != nil {
			return err
		}
	}
	p.dirty = true
	return nil
}

// voidSlot drops the entry of a slot, and has no host asked for it again.
func (t *Turn) voidSlot(p *pathState, s *view.Slot) error {
	if s.Has() {
		if err := t.dropEntry(s); err != nil {
			return err
		}
	}
	s.State, s.Changed, p.dirty = view.Void, true, true
	t.size += pathCost(p)
	return nil
}

// orphans counts the orphans that a sweep finds.
type orphans struct {
	paths map[record.Tag]bool
	first string // the lowest path
}

func (o *orphans) add(s *view.Slot) {
	if o.paths == nil {
		o.paths = make(map[record.Tag]bool)
	}
	o.paths[s.PathKey()] = true
	o.first = min(cmp.Or(o.first, s.Path), s.Path)
}

// alarmOrphans raises or ends the alarm about orphans.
func (l *Loop) alarmOrphans(o orphans) {
	message := ""
	if len(o.paths) > 0 {
		message = fmt.Sprintf("this host has %d values that the host which published them has dropped; the first is %s", len(o.paths), o.first)
	}
	if message != l.orphanAlarm {
		l.orphanAlarm = message
		l.Alarm(alarmcode.ValueOrphaned, message)
	}
}

// An agent can publish its own orphans again. It has some if a copy of it compacted without knowing them: the machine was cloned, or set
// back to a snapshot. Only writes that are younger than deletesLeast are repeated, because nobody has forgotten a delete of those.

// deletesLeast is how long every agent remembers its deletes, whatever its settings: the least store.deletes.
const deletesLeast = 30 * 24 * time.Hour

// repeatOwn publishes again those writes of a replaced own block that are still the last word on a path.
func (t *Turn) repeatOwn(b *record.Block, elsewhere func(record.ID) bool) error {
	if b.Origin != t.loop.Self {
		return nil
	}
	var again []*record.Write // a part of one block fits into one
	for _, w := range b.Writes {
		id := w.ID()
		old := t.now-w.HLC.Milli() >= min(deletesLeast, t.loop.Deletes).Milliseconds()
		if old || elsewhere(id) || isAfter(w.HLC, t.chains.Marks[chain.Of(b)].Came) {
			continue
		}
		slots, err := t.storedSlots(w, id)
		if err != nil {
			return err
		}
		for _, s := range slices.DeleteFunc(slots, func(s *view.Slot) bool { return !s.Has() }) {
			at, err := t.standingOf(s, nil)
			if err != nil {
				return err
			}
			if at.highest {
				again = append(again, w)
				break
			}
		}
	}
	if len(again) == 0 {
		return nil
	}
	_, err := t.MakeBlock(again)
	return err
}

// repeatedAtOnce is how many blocks of the running chain are looked at in the turn that finds it replaced. The sweep does the rest.
const repeatedAtOnce = 16

// repeatRunning repeats the latest writes of the running chain if a copy of this agent has replaced it. No other agent takes those blocks.
func (t *Turn) repeatRunning() error {
	id := t.overtaken
	if id == (chain.ID{}) {
		return nil
	}
	end := min(t.chains.Ends[id].Seq, t.chains.Marks[id].Seq)
	return schema.EachBlock(t.view, id, max(end, repeatedAtOnce)-repeatedAtOnce+1, end, func(b *record.Block) error {
		if !t.hasRoom() {
			return nil
		}
		return t.repeatOwn(b, func(record.ID) bool { return false })
	})
}
