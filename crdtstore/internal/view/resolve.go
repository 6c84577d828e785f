// Package view decides what a path shows: Resolve is a pure function of the path's slots and some Rules. A Slot is one version of a
// path, as its row says.
//
// Nothing here blocks. The Reader that Load gets may read a file.
package view

import (
	"errors"
	"time"

	"syncagent/acl"
	"syncagent/crdtstore/disk"
	"syncagent/internal/record"
)

const (
	// DueAhead is how far a write may be dated ahead of this agent's time and still be shown.
	DueAhead = 10 * time.Minute
	// Horizon is how long superseded entries are kept at least, and after how long an unready write stops waiting for
	// entries that nobody has.
	Horizon = 7 * 24 * time.Hour
	// KeepNewest is how many superseded versions of a path are kept within the horizon, however quickly they came.
	KeepNewest = 10
	// KeepEvery is how far apart the states of a path are that can all be brought back within the horizon.
	KeepEvery = 30 * time.Second
)

// Rules is what the view depends on in addition to the slots: policy, time, readiness.
type Rules struct {
	Now     int64         // agent time, Unix milliseconds
	Peak    int64         // the highest agent time so far, if that is later than Now
	History time.Duration // at least horizon
	Allowed func(*Slot) bool
	Reads   func(*Slot) bool // this agent may read it
	Ready   func(record.ID) bool
	Voided  int64 // when a policy last made a held entry void, Unix milliseconds
	Judging bool  // a new policy has not been compared with all slots, so Voided may still advance
	// Recalled has the replaced versions that somebody needs, and until when: they are fetched and kept. It may be nil.
	Recalled map[record.Version]int64
	// Unobtainable reports whether all other members have answered that they lack a version. Only Decides asks. It may be nil.
	Unobtainable func(*Slot) bool
	// NoPolicy is set while no policy counts, as after other admin keys were pinned. No right was withdrawn, so nothing is dropped.
	NoPolicy bool
	// Unsynced is set before the first sync of a new agent. Only WhyNotShown asks.
	Unsynced bool
}

// Due reports whether a version is dated so that it may be shown now.
func (r *Rules) Due(v record.Version) bool {
	return v.HLC.Milli() <= max(r.Now, r.Peak)+DueAhead.Milliseconds()
}

// Holds reports whether nothing of a slot's entry is waited for. The chunks of an expired one are not.
func (r *Rules) Holds(s *Slot) bool {
	return s.Holds() || s.Lacking && s.Over(r.Now)
}

// Shows reports whether a slot can be shown. A path shows the highest such slot.
func (r *Rules) Shows(s *Slot) bool {
	return !s.Erased && r.Holds(s) && r.Reads(s) && r.Allowed(s) && r.Due(s.Version) && r.Ready(s.Version.Write)
}

// keepsVoidUntil returns the agent time up to which entries stay that are not allowed: an admin may want them back.
func (r *Rules) keepsVoidUntil() int64 {
	until := r.Voided + r.History.Milliseconds()
	if r.Judging {
		return max(until, r.Now+time.Minute.Milliseconds())
	}
	return until
}

// replacedLongAgo reports whether an entry has left the history because of a later slot, which may be nil. To ask for it would be in
// vain, and its write is settled as soon as the later one is. Deploys with changing file names leave tens of thousands of these.
func (r *Rules) replacedLongAgo(s, by *Slot) bool {
	return by != nil && !s.Has() && r.Now-by.Version.HLC.Milli() > max(r.History, Horizon).Milliseconds()
}

// Verdict is what resolve finds for one path.
type Verdict struct {
	Shown *Slot   // highest allowed, due, readable slot with a held entry in a ready write; nil if none
	Next  *Slot   // lowest slot above Shown that only waits for the rest of its write; nil if none
	Wants []*Slot // allowed, readable, not held, above what is shown or recalled, or held and partial; highest first
	Drops []*Slot // entries that need not be kept
	// Written is the newest version if this agent wrote or relayed it, and keeps it only for others; nil otherwise.
	Written *Slot
	// History has the superseded entries that are kept, highest first.
	History []*Slot
	// Withdrawn has the newest value that is held and may no longer be read here, and later ones that are not due. It may be the last copy.
	Withdrawn []*Slot
	Changes   []int64 // agent times in milliseconds at which something falls due or expires
	Release   []int64 // agent times in milliseconds at which something may be dropped
}

// Resolve is the view: a pure function of the rules and the slots of one path in descending order.
// docs/formats.md explains the words.
func Resolve(slots []*Slot, r *Rules) Verdict {
	var out Verdict
	if r.NoPolicy {
		return out
	}
	var above *Slot // nearest allowed and due slot above the present one
	authors := make(map[record.PublicKey]bool)
	replaced := false // an allowed and due slot above is held
	for i, s := range slots {
		if s.Erased { // only the eraser drops its entry
			continue
		}
		reads := r.Reads(s)
		if s.Has() && !reads && !s.Own && !s.isTombstone() { // the right to read was withdrawn
			if replaced || !s.Intact() || !r.Allowed(s) {
				out.Drops = append(out.Drops, s)
				continue
			}
			out.Withdrawn = append(out.Withdrawn, s)
			replaced = r.Due(s.Version)
			continue
		}
		switch {
		case s.State == Void:
			continue
		case !r.Allowed(s):
			if s.Has() {
				if until := r.keepsVoidUntil(); until > r.Now {
					out.Release = append(out.Release, until)
				} else {
					out.Drops = append(out.Drops, s)
				}
			}
			continue
		case !r.Due(s.Version):
			out.Changes = append(out.Changes, s.Version.HLC.Milli()-DueAhead.Milliseconds())
			if reads && !r.Holds(s) {
				out.Wants = append(out.Wants, s)
			}
			continue
		}
		switch {
		case out.Shown == nil && !reads:
			// Kept only for others (own) or as a tombstone, or not to be read here.
			if !s.Has() {
				break
			}
			if next := r.successor(slots[:i], s); next != nil {
				out.retire(s, next, r, authors)
			} else if s.Own && out.Written == nil {
				out.Written = s
			}
		case out.Shown == nil && r.Holds(s) && r.Ready(s.Version.Write):
			out.Shown = s
			out.Expires(s, r.Now)
			if (s.Partial && !s.Over(r.Now) && !s.Lingers) || s.LacksEntry(max(r.Now, r.Peak)) {
				out.Wants = append(out.Wants, s)
			}
		case out.Shown == nil && r.Holds(s):
			out.Next = s
		case out.Shown == nil:
			if !r.replacedLongAgo(s, out.Next) {
				out.Wants = append(out.Wants, s)
				out.Expires(s, r.Now)
			}
		case reads && r.Recalled[s.Version] > r.Now:
			out.Changes = append(out.Changes, r.Recalled[s.Version])
			if !r.Holds(s) || s.Partial && !s.Over(r.Now) {
				out.Wants = append(out.Wants, s)
			}
		case s.Has():
			out.retire(s, above, r, authors)
		}
		authors[s.Author] = true
		above = s
		replaced = replaced || s.Intact()
	}
	return out
}

// Expires notes that the path must be judged again when the entry expires.
func (out *Verdict) Expires(s *Slot, now int64) {
	if s.Known && s.Expires != 0 && int64(s.Expires) > now {
		out.Changes = append(out.Changes, int64(s.Expires))
	}
}

// retire decides whether a superseded entry is kept. Its history counts from the date of the next version, or from when
// this agent stopped showing it, whichever is later. It is kept that long if one of these is true:
//   - It was the last one of its half minute, so any state of the path can be brought back, and a path that changes all
//     the time has at most 2,880 versions a day.
//   - It is one of the newest ten of the path.
//   - It is the newest of its author, so a stolen key cannot push out the last good version.
//
// An entry whose chunks have not all come is not kept. A stub stands for the renewals that were dropped above it (runs.go), so its
// history counts from the next version that is kept.
func (out *Verdict) retire(s, above *Slot, r *Rules, authors map[record.PublicKey]bool) {
	until := max(above.Version.HLC.Milli(), s.Hidden) + r.History.Milliseconds()
	if n := len(out.History); n > 0 && s.State == Stub && above.Author == s.Author && !above.Has() {
		until = max(until, out.History[n-1].Version.HLC.Milli()+r.History.Milliseconds())
	}
	last := LastOfPeriod(s.Version, above.Version)
	if until <= r.Now || !r.Holds(s) || !last && len(out.History) >= KeepNewest && authors[s.Author] {
		out.Drops = append(out.Drops, s)
		return
	}
	out.History = append(out.History, s)
	out.Release = append(out.Release, until)
	if s.Partial && !s.Over(r.Now) && r.Reads(s) {
		out.Wants = append(out.Wants, s)
	}
}

// LastOfPeriod reports whether a version is the last one of its half minute, given the next one. Hosts keep those for their history.
func LastOfPeriod(v, next record.Version) bool {
	return v.HLC.Milli()/KeepEvery.Milliseconds() != next.HLC.Milli()/KeepEvery.Milliseconds()
}

// Highest returns the highest allowed and due slot, shown or not. A local write must be above it (G3).
func Highest(slots []*Slot, r *Rules) *Slot {
	for _, s := range slots {
		if r.Due(s.Version) && r.Allowed(s) {
			return s
		}
	}
	return nil
}

// JudgeAlike reports whether two policies judge a slot alike, for an agent with key self.
func JudgeAlike(a, b *acl.Policy, self record.PublicKey, s *Slot) bool {
	return a.MayRead(self, s.Tags) == b.MayRead(self, s.Tags) &&
		a.Allowed(s.Author, s.Tags, s.Version) == b.Allowed(s.Author, s.Tags, s.Version)
}

// LastMode returns the mode of the highest allowed and due put that is known, shown or not: a path that was deleted or
// has expired keeps its mode.
func LastMode(slots []*Slot, r *Rules, read Reader) (mode uint16, known bool, err error) {
	for _, s := range slots {
		if !s.Has() || s.State == Lost || s.Erased || !r.Due(s.Version) || !r.Allowed(s) {
			continue
		}
		switch err := s.Load(read); {
		case errors.Is(err, disk.ErrCorrupt): // the new value replaces the damaged one
		case err != nil:
			return 0, false, err
		case s.Kind != record.KindDelete:
			return s.Mode, true, nil
		}
	}
	return 0, false, nil
}
