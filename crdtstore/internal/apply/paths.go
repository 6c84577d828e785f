package apply

import (
	"slices"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// pathState is a path that the turn touches, with its slots in descending order, as far as they are loaded. A path that isNew is whole. One
// that is dirty is judged before the turn ends; then result holds, and stays while dirty is false.
type pathState struct {
	key    record.Tag
	slots  []*view.Slot
	whole  bool           // all slots are loaded
	floor  record.Version // if not: the slots from this version up are loaded, and perhaps some below that came in this turn
	isNew  bool           // it had no row before this turn
	dirty  bool           // it must be judged (again)
	judged bool           // it was judged in this turn
	result view.Verdict
	path   string // empty as long as no entry of it was seen

	reviewed bool            // this turn is its review (timers.go), so it is whole
	hidden   map[string]bool // the keys of its rows r before this turn; nil: they are not listed
}

// extent decides how many of the highest slots of a path a turn reads: its window. If the path shows none of them, or a
// slot above them is needed, the path is loaded whole. What lies below the window may be kept longer than it must,
// until its review (timers.go).
type extent struct {
	slots   int
	held    bool // the entry of one of them is held
	author  record.PublicKey
	several bool // authors
}

func (w *extent) add(s *view.Slot) {
	w.several = w.several || w.slots > 0 && w.author != s.Author
	w.slots, w.held, w.author = w.slots+1, w.held || s.Holds(), s.Author
}

// enough reports whether no more slots need to be read. Paths with several authors have more to drop.
func (w *extent) enough(most int) bool {
	return w.held && (w.slots >= most || w.slots >= most/4 && !w.several)
}

// path loads the slots of a path: its window, or all of them if whole is set. It scans downwards, so load many paths in descending
// order of their keys. Otherwise each one needs a seek, whose cost grows with the store.
func (t *Turn) path(key record.Tag, whole bool) (*pathState, error) {
	p := t.paths[key]
	if p != nil && (p.whole || !whole) {
		return p, nil
	}
	fresh := &pathState{key: key, whole: true}
	if p == nil && t.loop.known.isNew(key) {
		fresh.isNew = true
		t.loop.known.add(key)
		t.paths[key] = fresh
		return fresh, nil
	}
	var w extent
	err := t.view.Scan(schema.SlotKey(key, record.Version{})[:17], nil, true, func(k, value []byte) (bool, error) {
		if !whole && w.enough(t.loop.Sizes.Window) {
			fresh.whole = false
			return false, nil
		}
		if t.rows.Changes(k) {
			return true, nil // dropped in this turn
		}
		s, err := schema.SlotOf(k, value)
		if err != nil {
			return false, err
		}
		if err := t.describe(s); err != nil {
			return false, err
		}
		s.Data = nil // valid during the scan only; read again if it is needed
		w.add(s)
		fresh.slots = append(fresh.slots, s)
		fresh.floor = s.Version
		return true, nil
	})
	if err != nil {
		return nil, err
	}
	if len(fresh.slots) == 0 {
		t.loop.known.add(key) // it may get slots in this turn
	}
	for _, s := range t.blind[key] {
		fresh.insert(s)
	}
	fresh.dirty = false
	if p == nil {
		t.paths[key] = fresh
		return fresh, nil
	}
	for _, s := range p.slots { // what the turn changed stays
		fresh.insert(s)
	}
	fresh.dirty = p.dirty
	*p = *fresh
	return p, nil
}

// reaches reports whether the slot of this version is loaded, if there is one.
func (p *pathState) reaches(v record.Version) bool { return p.whole || v.Compare(p.floor) >= 0 }

// sees reports whether everything above a slot is loaded. nil stands for a slot below all others.
func (p *pathState) sees(s *view.Slot) bool { return p.whole || s != nil && p.reaches(s.Version) }

// pick returns the slot of a path that choose returns, or nil. If more slots than those that are loaded may change the choice, the path
// is loaded whole.
func (t *Turn) pick(p *pathState, choose func([]*view.Slot) *view.Slot) (*view.Slot, error) {
	s := choose(p.slots)
	if p.sees(s) {
		return s, nil
	}
	_, err := t.path(p.key, true)
	return choose(p.slots), err
}

// judge finds the verdict on a path.
func (t *Turn) judge(p *pathState, r *view.Rules) error {
	_, err := t.pick(p, func(slots []*view.Slot) *view.Slot {
		for _, s := range slots {
			t.checkChunks(s)
		}
		p.result = view.Resolve(slots, r)
		if p.result.Shown == nil {
			return t.writtenBlindly(slots, r)
		}
		return p.result.Shown
	})
	p.dirty, p.judged = false, true
	return err
}

// writtenBlindly returns a slot that this agent wrote and may not read, or nil. Its path shows nothing, whatever lies below. It also
// returns nil while entries may be left from a time when the agent could read the path.
func (t *Turn) writtenBlindly(slots []*view.Slot, r *view.Rules) *view.Slot {
	if t.before.Judging() || t.loop.withdrawn.paths > 0 {
		return nil
	}
	for _, s := range slots {
		if r.WrittenOnly(s) {
			return s
		}
	}
	return nil
}

// slot loads a path and returns one slot of it, or nil if it is not held.
func (t *Turn) slot(key record.Tag, v record.Version) (*pathState, *view.Slot, error) {
	p, err := t.path(key, false)
	if err == nil && p.find(v) == nil {
		p, err = t.path(key, true)
	}
	if err != nil {
		return nil, nil, err
	}
	return p, p.find(v), nil
}

// maxDelete is more than the bytes of any entry that is a delete.
const maxDelete = 2 * record.MaxPath

// describe notes whether a slot is erased, and what an inline entry says. An entry in a segment is read only when it is shown, has chunks,
// or would be dropped unless it is a delete.
func (t *Turn) describe(s *view.Slot) error {
	if err := t.erased.Note(s); err != nil {
		return err
	}
	if s.State == view.Elsewhere && !s.Chunked && (s.At.Size > maxDelete || !t.withheld(s)) {
		return nil
	}
	return t.load(s)
}

// insert adds a slot, or replaces the one with the same version.
func (p *pathState) insert(s *view.Slot) {
	i, found := slices.BinarySearchFunc(p.slots, s, func(a, b *view.Slot) int { return b.Version.Compare(a.Version) })
	if found {
		p.slots[i] = s
	} else {
		p.slots = slices.Insert(p.slots, i, s)
	}
	p.dirty = true
}

func (p *pathState) find(v record.Version) *view.Slot {
	i, found := slices.BinarySearchFunc(p.slots, v, func(a *view.Slot, v record.Version) int { return v.Compare(a.Version) })
	if !found {
		return nil
	}
	return p.slots[i]
}

// name returns the path's name, or an empty string if no loaded slot has it.
func (p *pathState) name() string {
	for _, s := range p.slots {
		if p.path != "" {
			break
		}
		if s.Known && s.State != view.Void {
			p.path = s.Path
		}
	}
	return p.path
}
