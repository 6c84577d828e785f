package apply

import (
	"bytes"
	"slices"

	"syncagent/acl"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// Once a policy is in force, every read judges by it. A pass over all slots, some in each turn, then updates the rows.
// Most policies change little: a path is left as it is if the new policy judges each of its slots like the policies by
// which its rows were made.

// rowsByMost is how many policies the rows may follow at a time. With more, every path is judged.
const rowsByMost = 4

// judgesOfRows returns the policies that the rows follow before a new one comes into force: several if a pass has not
// ended, none if they are not known.
func (l *Loop) judgesOfRows() []*acl.Policy {
	switch {
	case l.Policy() == nil: // the rows may hold what no policy allows
		return nil
	case !l.counters.Judging():
		return []*acl.Policy{l.Policy()}
	case len(l.rowsBy) == 0 || len(l.rowsBy) == rowsByMost:
		return nil
	}
	return append(slices.Clone(l.rowsBy), l.Policy())
}

// passed is a path that the pass reads.
type passed struct {
	key      record.Tag
	slots    []*view.Slot // ascending; only the first few if there are many
	withheld uint64       // number of its slots that others wrote and the agent may not read
	differs  bool         // it must be judged again
}

// rejudge judges the next paths by the policy in force. The place reached is stored with the turn.
func (t *Turn) rejudge() error {
	c := &t.loop.counters
	if !c.Judging() {
		return nil
	}
	paths, next, err := t.lookOn(c.Place)
	if err != nil {
		return err
	}
	for i, p := range paths {
		if t.size > turnBytes/2 && i > 0 {
			next = &p.key
			break
		}
		c.Withheld += p.withheld
		if !p.differs {
			continue
		}
		state, err := t.reopen(p)
		if err != nil {
			return err
		}
		state.dirty = true
		t.size += pathCost(state)
	}
	if next != nil {
		c.Place = *next
	} else {
		c.Judged, c.Place = c.Generation, record.Tag{}
	}
	return nil
}

// lookOn reads the paths from a key on, as many as one turn can take. next is where the following turn continues, nil
// at the end.
func (t *Turn) lookOn(from record.Tag) (paths []*passed, next *record.Tag, err error) {
	var p *passed
	slots, differing := 0, 0
	err = t.scanValues(from, func(s *view.Slot) (bool, error) {
		if path := s.PathKey(); p == nil || path != p.key {
			if slots >= turnSlots || differing >= turnPaths {
				next = &path
				return false, nil
			}
			p = &passed{key: path}
			paths = append(paths, p)
		}
		slots++
		t.noteUnknownAuthor(s.Author, s.Tags)
		if t.withheld(s) {
			p.withheld++
		}
		if t.voidsAnew(s) {
			t.loop.counters.Voided = t.now
		}
		if !p.differs && t.judgesAnew(s) {
			p.differs = true
			differing++
		}
		if len(p.slots) > t.loop.Sizes.Window {
			return true, nil
		}
		err := t.describe(s)
		s.Data = nil // valid during the scan only
		p.slots = append(p.slots, s)
		return true, err
	})
	return paths, next, err
}

// scanValues calls fn for the slots from a path on, but skips most sightings of a host that has many. No policy changes their rows, and a
// first sync begins a pass whenever old heartbeats prolong the life of a host.
func (t *Turn) scanValues(from record.Tag, fn func(*view.Slot) (more bool, err error)) (err error) {
	const beforeSeek = 4 // rows of a host; most that came and went have no more
	for start := schema.Key('s', from[:]); start != nil && err == nil; {
		var path record.Tag
		var next []byte
		rows := 0
		err = schema.ScanSlots(t.view, nil, start, false, func(_ []byte, s *view.Slot) (bool, error) {
			if s.PathKey() != path {
				path, rows = s.PathKey(), 0
			}
			rows++
			if rows > beforeSeek && t.isSighting(s) {
				next = schema.Key('s', path[:], bytes.Repeat([]byte{0xff}, record.VersionSize+1))
				return false, nil
			}
			return fn(s)
		})
		start = next
	}
	return err
}

// isSighting reports whether a slot is a valid sighting. No path has the key of such a slot.
func (t *Turn) isSighting(s *view.Slot) bool {
	_, valid := s.Sighting(t.loop.Network)
	return valid
}

// judgesAnew reports whether the policy in force may judge a slot differently than its row says.
func (t *Turn) judgesAnew(s *view.Slot) bool {
	if t.loop.withdrawn.paths > 0 && s.Has() && t.withheld(s) { // it may have lost its last reader, or this agent may be revoked
		return true
	}
	by := t.loop.rowsBy
	return len(by) == 0 || slices.ContainsFunc(by, func(p *acl.Policy) bool { return !view.JudgeAlike(p, t.policy, t.loop.Self, s) })
}

// voidsAnew reports whether the policy in force may be the first not to allow an entry that is held.
func (t *Turn) voidsAnew(s *view.Slot) bool {
	allows := func(p *acl.Policy) bool { return p.Allowed(s.Author, s.Tags, s.Version) }
	if !s.Has() || allows(t.policy) {
		return false
	}
	return len(t.loop.rowsBy) == 0 || slices.ContainsFunc(t.loop.rowsBy, allows)
}

// reopen returns the state of a path, from what the pass has read if that is everything.
func (t *Turn) reopen(p *passed) (*pathState, error) {
	if t.paths[p.key] != nil || len(p.slots) > t.loop.Sizes.Window {
		return t.path(p.key, false)
	}
	slices.Reverse(p.slots)
	state := &pathState{key: p.key, slots: p.slots, whole: true}
	t.paths[p.key] = state
	return state, nil
}

// counted reports whether the counter must be raised for a new slot of this path: the pass has been there already, or
// is over.
func (t *Turn) counted(path record.Tag) bool {
	c := &t.loop.counters
	return !c.Judging() || bytes.Compare(path[:], c.Place[:]) < 0
}
