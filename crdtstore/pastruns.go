package crdtstore

import (
	"errors"
	"slices"
	"time"

	"syncagent/crdtstore/internal/view"
)

// The history has only the ends of a run of renewals (view.Thin). This file says what that means for a past moment.

// findRuns notes whether a path of a list is renewed. It reports whether l.then lies inside a run whose versions have expired,
// and then moves it to one that is held, or to nil: the gaps there hide nothing that could be restored.
func (n *Snapshot) findRuns(l *listed, slots []*view.Slot, moment past) (inRun bool, err error) {
	shown := slices.IndexFunc(slots, func(s *view.Slot) bool { return l.slot != nil && s.Version == l.slot.Version })
	if shown < 0 {
		return false, nil
	}
	older := slots[shown+1:]
	if i := slices.IndexFunc(older, (*view.Slot).Has); i >= 0 {
		l.replaced = older[i]
	}
	rules := n.rules()
	before := view.HeldBelow(slots, shown, rules)
	then := slices.Index(slots, l.then)
	if before == nil && (then < 0 || view.HeldAbove(slots, then, rules) == nil) {
		return false, nil
	}
	if err := n.describe(l.slot); err != nil {
		return false, err
	}
	if l.slot.Visible(n.now) && !l.slot.HasTTL() {
		return false, nil // a restore would delete this value, so it must not guess
	}
	if err := n.describe(before); err != nil {
		return false, err
	}
	l.renewed = l.slot.HasTTL() && before.HasTTL()
	if then < 0 {
		return false, nil
	}
	below, above := l.then, view.HeldAbove(slots, then, rules)
	if !below.Has() {
		below = view.HeldBelow(slots, then, rules)
	}
	if err := errors.Join(n.describe(below), n.describe(above)); err != nil {
		return false, err
	}
	// The first version of the run may be gone, too. Within the history, a value without a TTL would still be held.
	expired := n.now-moment.at < view.Horizon.Milliseconds()
	if below != nil {
		expired = below.Over(n.now)
	}
	inRun = expired && above.HasTTL() && (below != nil || above.Over(n.now))
	if inRun {
		l.thinned = !l.then.Has() || then >= view.KeepNewest // a compaction leaves no trace of what was dropped
		l.then, l.renewed = below, true
	}
	return inRun, nil
}

// expiresSoon is the longest time for which a restore leaves a value that may be no renewal.
const expiresSoon = time.Hour

// isLive tells a backend from a temporary grant that was corrected or given again: both have several versions with a TTL. The shown value
// counts as live if it expires soon, or if its put repeated the content of a version that had not expired.
func (n *Snapshot) isLive(l *listed, expires time.Time) (bool, error) {
	if expires.UnixMilli()-n.now <= expiresSoon.Milliseconds() {
		return true, nil
	}
	if l.replaced == nil {
		return false, nil
	}
	last, lastErr := l.slot.Read(n.read)
	before, beforeErr := l.replaced.Read(n.read)
	switch err := errors.Join(lastErr, beforeErr); {
	case errors.Is(err, ErrCorrupt):
		return false, nil // a backend returns with its next put
	case err != nil:
		return false, err
	}
	return last.SameValue(before) && !before.Expired(l.slot.Version.HLC.Milli()), nil
}

// describe notes what the entry of a slot says, unless it is damaged. The slot may be nil.
func (n *Snapshot) describe(s *view.Slot) error {
	if s == nil {
		return nil
	}
	if err := s.Load(n.read); !errors.Is(err, ErrCorrupt) {
		return err
	}
	return nil
}
