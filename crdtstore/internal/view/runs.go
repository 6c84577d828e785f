package view

// A run is the versions with a TTL that one author has written in a row, as a backend does that renews its address. Nobody can read them
// once they have expired, so the history keeps only both ends of a run. The first version must stay: without it, the value before the
// run would seem to have lasted until the last one, and a restore or a revocation would bring it back.

// Thinning is what becomes of the runs of a path. It leaves the newest ten versions of the history alone.
type Thinning struct {
	Drops   []*Slot // expired, inside a run, and above an expired version
	Stubs   []*Slot // other expired versions that are renewed: they may outlast the history, and their values must not
	Release []int64 // agent times in milliseconds at which more may be dropped
}

// Thin is a pure function of all slots of a path and of Verdict.History, both in descending order. The drops of that verdict
// must be done. An entry that is not loaded ends a run.
func Thin(slots, history []*Slot, r *Rules) (out Thinning) {
	old := history[min(len(history), KeepNewest):]
	for i, s := range slots {
		if len(old) == 0 || s != old[0] {
			continue
		}
		old = old[1:]
		if !s.HasTTL() || !HeldAbove(slots, i, r).HasTTL() {
			continue
		}
		switch {
		case !s.Over(r.Now):
			out.Release = append(out.Release, int64(s.Expires))
		case len(old) > 0 && old[0].Over(r.Now) && HeldBelow(slots, i, r) == old[0]:
			out.Drops = append(out.Drops, s)
		case s.State != Stub:
			out.Stubs = append(out.Stubs, s)
		}
	}
	return out
}

// HasTTL reports whether the entry is known to expire, or to have expired. The slot may be nil.
func (s *Slot) HasTTL() bool { return s != nil && s.Known && s.Expires != 0 }

// HeldAbove returns the nearest held version above slots[i]. It returns nil if another author has written since, or the policy does not
// allow a version on the way. The slots are in descending order.
func HeldAbove(slots []*Slot, i int, r *Rules) *Slot { return nearestHeld(slots, i, -1, r) }

// HeldBelow is HeldAbove in the other direction.
func HeldBelow(slots []*Slot, i int, r *Rules) *Slot { return nearestHeld(slots, i, 1, r) }

func nearestHeld(slots []*Slot, from, step int, r *Rules) *Slot {
	for i := from + step; i >= 0 && i < len(slots); i += step {
		switch s := slots[i]; {
		case s.IsVoid():
		case s.Author != slots[from].Author || !r.Allowed(s):
			return nil
		case s.Has():
			return s
		}
	}
	return nil
}
