package apply

import (
	"cmp"
	"slices"

	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// From the acceptance of an order on, the view passes over an erased slot, so no ordinary turn drops its entry. A mirror may still need
// it, and only other goroutines and processes can tell. So the eraser (crdtstore/eraser.go) calls Erase twice: once to learn which
// values are erased, and again with what the mirrors have said since.

// EraseBy is what Erase learns from outside of the loop.
type EraseBy struct {
	SyncedAt int64 // agent time at which the last complete sync began, Unix milliseconds; 0: there was none

	// InUse says for each value about which the mirrors were asked whether one needs it. It has only values that were erased before
	// the question, as a mirror may have taken any other one since.
	InUse  map[record.Version]bool
	Silent bool // some mirror did not answer
}

// Erase continues the erasure of the first paths, as many as fit into the turn, and returns their number.
func (t *Turn) Erase(paths []record.Tag, by EraseBy) (done int, err error) {
	if t.policy == nil { // nothing is shown, and no mirror may read
		return len(paths), nil
	}
	t.looked = map[record.Tag]OpenPath{}
	for slots := 0; done < min(len(paths), turnPaths) && slots < turnSlots && t.hasRoom(); done++ {
		p, err := t.path(paths[done], true)
		if err != nil {
			return 0, err
		}
		t.looked[p.key], err = t.erasePath(p, by)
		if err != nil {
			return 0, err
		}
		slots += len(p.slots)
	}
	return done, nil
}

// erasePath makes the erased slots of a path void, unless a mirror may need them. It leaves a path clean if nothing changes, so a
// version that is spared for weeks causes no writes.
func (t *Turn) erasePath(p *pathState, by EraseBy) (now OpenPath, err error) {
	if _, err := t.nameOf(p); err != nil { // while something tells it
		return now, err
	}
	before, _ := t.loop.Open.Get(p.key)
	now.Looked = true
	for _, s := range p.slots {
		if s.State == view.Void || !t.erased.Items.Ends(p.key, s.Version) {
			continue
		}
		if err := t.load(s); err != nil {
			return now, err
		}
		if s.Lingers {
			now.voidSince = t.endLingering(p, s, before.voidSince, by.SyncedAt)
		}
		inUse, asked := by.InUse[s.Version]
		if asked && !inUse && by.Silent {
			inUse, err = t.keptForMirrors(p, s)
			if err != nil {
				return now, err
			}
		}
		switch {
		case s.Lingers:
			now.Behind = true
		case !s.Erased: // an expired floor
			err = t.expireFloor(p, s)
			now.Behind = now.Behind || hasValueToExpire(s)
		case !t.mirrorMayRun(s), asked && !inUse:
			err = t.voidSlot(p, s)
			t.requestRewrite() // also without an entry, which an earlier release may have dropped
		case asked || slices.Contains(before.Spared, s.Version):
			now.Spared = append(now.Spared, s.Version)
		default:
			now.Unasked = append(now.Unasked, s.Version)
		}
		if err != nil {
			return now, err
		}
	}
	return now, nil
}

// endLingering makes a lingering slot an erased one, if no successor is going to come. It gets and returns OpenPath.voidSince.
func (t *Turn) endLingering(p *pathState, s *view.Slot, voidSince, syncedAt int64) int64 {
	switch view.LingeringOf(s.Version, s.Tags, p.slots, t.erased.Items, t.rules(), t.policy.Revoked) {
	case view.UntilReplaced:
		return 0
	case view.UntilSynced:
		voidSince = min(cmp.Or(voidSince, t.now), t.now) // the clock may have been set back
		if syncedAt <= voidSince || t.loop.counters.Judging() {
			return voidSince
		}
	}
	s.Lingers, s.Erased, p.dirty = false, true, true
	t.size += pathCost(p)
	return 0
}

// mirrorMayRun reports whether a slot has a value that a mirror of this host could be running. Expiry, revocation and the loss of the
// right to read end that, as they do for any version.
func (t *Turn) mirrorMayRun(s *view.Slot) bool {
	trusted := t.policy.Trusts(s.Author, s.Version) || t.policy.Allowed(s.Author, s.Tags, s.Version)
	return s.Intact() && !s.Damaged && s.Visible(t.now) && trusted && t.policy.MayRead(t.loop.Self, s.Tags)
}

// keptForMirrors reports whether the agent has last named a slot as one that its mirrors run.
func (t *Turn) keptForMirrors(p *pathState, s *view.Slot) (bool, error) {
	err := t.loadHidden(s)
	return t.loop.kept.has(s, max(s.Hidden, p.replacedAt(s))), err
}

// hasValueToExpire reports whether a floor of that kind may still have its value on the disk.
func hasValueToExpire(s *view.Slot) bool {
	return s.State == view.Lost || (s.Has() && s.State != view.Stub && (!s.Known || s.HasTTL()))
}

// expireFloor leaves the stub of an expired floor. An ordinary turn does that only for the version that a path shows.
func (t *Turn) expireFloor(p *pathState, s *view.Slot) error {
	if s.State == view.Stub || !s.Over(t.now) {
		return nil
	}
	p.dirty = true
	t.size += pathCost(p)
	return t.expire(s)
}

// noteErasedBytes asks for a rewrite if a slot that gives up its entry is ended by an order, whatever the reason is now.
func (t *Turn) noteErasedBytes(s *view.Slot) {
	if t.erased.Items.Ends(s.PathKey(), s.Version) {
		t.requestRewrite()
	}
}

// noteReplaced has the eraser look at a path that stops showing a lingering version.
func (t *Turn) noteReplaced(p *pathState, before schema.Shown) {
	stays := p.result.Shown != nil && p.result.Shown.Version == before.Version
	if !stays && !before.Version.IsZero() && t.erased.Items.Covers(p.key, before.Version) {
		t.replaced = append(t.replaced, p.key)
	}
}
