package apply

import (
	"maps"
	"slices"
	"sync"

	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// The files of a stopped change run versions that the store has replaced. The agent names these, and they outlast the history. That
// overrides only their age: a value still goes when it has expired, its author is revoked, or this agent may no longer read it.

// Moment stands for the versions that were shown below a prefix at some agent time, or in the minute before.
type Moment struct {
	Prefix record.Tag // zero: all paths
	At     int64      // Unix milliseconds
}

// covers reports whether a slot, which was shown until some time, is one of them.
func (m Moment) covers(s *view.Slot, until int64) bool {
	wasShown := s.Version.HLC.Milli() <= m.At && until >= m.At-shortLived.Milliseconds()
	return wasShown && (m.Prefix == record.Tag{} || slices.Contains(s.Tags, m.Prefix))
}

// keptSet is what Keep was given last. It is safe for concurrent use.
type keptSet struct {
	mu       sync.Mutex
	versions map[record.Version]record.Tag
	moments  []Moment
	spared   map[record.Version]record.Tag // what only a moment has kept in this run
}

// has reports whether a slot is kept. Until is when it was shown last.
func (k *keptSet) has(s *view.Slot, until int64) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, named := k.versions[s.Version]; named {
		return true
	}
	covered := slices.ContainsFunc(k.moments, func(m Moment) bool { return m.covers(s, until) })
	if covered {
		k.spared[s.Version] = s.PathKey()
	}
	return covered
}

// replace takes the next set, and returns the versions that may not be kept any more.
func (k *keptSet) replace(versions map[record.Version]record.Tag, moments []Moment) (released map[record.Version]record.Tag) {
	k.mu.Lock()
	defer k.mu.Unlock()
	released = map[record.Version]record.Tag{}
	maps.Copy(released, k.versions)
	if !slices.Equal(moments, k.moments) {
		maps.Copy(released, k.spared)
		k.spared = map[record.Version]record.Tag{}
	}
	for v := range versions {
		delete(released, v)
	}
	k.versions, k.moments = versions, moments
	return released
}

// Keep replaces what outlasts the history: some versions, with their path keys, and some moments. It does not wait for a turn.
func (l *Loop) Keep(versions map[record.Version]record.Tag, moments []Moment) {
	released := l.kept.replace(versions, moments)
	for v, path := range released {
		l.Wants.LookAgain(missing.Look{Path: path, Version: v})
	}
	if len(released) > 0 {
		l.Wake()
	}
}

// spareKept takes the kept versions out of what a path is about to drop.
func (t *Turn) spareKept(p *pathState) error {
	var drops []*view.Slot
	for _, s := range p.result.Drops {
		until := max(s.Hidden, p.replacedAt(s))
		kept, err := t.isKept(s, p.result.Shown, until)
		if err != nil {
			return err
		}
		if !kept {
			drops = append(drops, s)
			continue
		}
		if s.Hidden == 0 && !t.isShortLived(s.Version) { // a compaction may remove the version that tells this time
			s.Hidden = until
			t.rows.Set(schema.HiddenKey(p.key, s.Version), schema.U64(uint64(until)))
		}
		if s.Partial {
			p.result.Wants = append(p.result.Wants, s)
			slices.SortFunc(p.result.Wants, func(a, b *view.Slot) int { return b.Version.Compare(a.Version) })
		}
		p.result.Expires(s, t.now)
		t.setTimer(reviewFrom(t.now+1, p.key), p.key) // the next run may not keep it
	}
	p.result.Drops = drops
	return nil
}

// isKept reports whether a slot outlasts the history. Shown is what its path shows, or nil.
func (t *Turn) isKept(s, shown *view.Slot, shownUntil int64) (bool, error) {
	if !s.Holds() || s.Over(t.now) || !t.loop.kept.has(s, shownUntil) {
		return false, nil
	}
	rules := t.rules()
	replaced := shown != nil && shown.Version.Compare(s.Version) > 0
	mayRun := rules.Allowed(s) || (replaced && t.policy.Trusts(s.Author, s.Version))
	if !rules.Reads(s) || !mayRun {
		return false, nil
	}
	err := t.load(s)
	return s.Visible(t.now), err
}

// replacedAt returns the date of the slot above a loaded one in Unix milliseconds, or 0 if there is none.
func (p *pathState) replacedAt(s *view.Slot) int64 {
	i, _ := slices.BinarySearchFunc(p.slots, s, func(a, b *view.Slot) int { return b.Version.Compare(a.Version) })
	if i == 0 {
		return 0
	}
	return p.slots[i-1].Version.HLC.Milli()
}
