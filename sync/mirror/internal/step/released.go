package step

import (
	"cmp"
	"context"
	"slices"
	"time"

	"syncagent/internal/record"
)

// Backends may come and go faster than a wave passes, so the change as a whole never has its turn. A value that has had its turn
// therefore keeps it: it goes live on top of the last good state, and the later ones are set aside for that one step. Writes without a
// TTL still go together, since a later one may be the repair or the rest of a release.

// turnTakes is how long a change needs to get its turn if no other host is in the way.
const turnTakes = 3 * time.Second

// valueSet has steps of values, by the source's paths. Nobody changes one that is shared.
type valueSet map[string]Planned

func setOf(some []difference) valueSet {
	set := make(valueSet, len(some))
	for _, d := range some {
		set[d.Path] = d.Planned
	}
	return set
}

// has reports whether a step is among them. A removal has no version, so it is known by the one that it removes.
func (r valueSet) has(p Planned) bool {
	had, ok := r[p.Path]
	return ok && had.Version == p.Version && (!p.Version.IsZero() || had.Had == p.Had)
}

// divide returns the differences that may go live if the set has had its turn, and those that came later. It splits no write.
func (r valueSet) divide(change []difference) (ahead, later []difference) {
	if !slices.ContainsFunc(change, func(d difference) bool { return r.has(d.Planned) }) {
		return nil, change
	}
	isNew := func(d difference) bool { return !r.has(d.Planned) && d.Path != edition } // an edit of the template needs no turn
	writes, lastingWaits := map[record.ID]bool{}, false
	waits := func(d difference) bool {
		ofLaterWrite := !d.by.IsZero() && writes[d.by.Write]
		return isNew(d) || ofLaterWrite || (lastingWaits && !d.expires)
	}
	for known := -1; known < len(later); { // each round may find more writes that wait
		known = len(later)
		later, ahead = partition(change, waits)
		for _, d := range later {
			writes[d.by.Write], writes[r[d.Path].Version.Write] = true, true
			lastingWaits = lastingWaits || !d.expires
		}
	}
	return ahead, later
}

func (r valueSet) version(path string) record.Version { return r[path].Version }

// askedChange is the change that the gate has.
type askedChange struct {
	differences []difference
	madeOf      string // of its text
}

// madeOf returns the values in the text of a change; empty unless the file is composed.
func (s *Stepper) madeOf(all *parts) string {
	return cmp.Or(all.text.MadeOf, s.desired(s.o.File).MadeOf)
}

// newPathsAre reports whether the values that the text of a change reads, and the last good one does not, have known versions. They are
// not among its differences.
func (s *Stepper) newPathsAre(all *parts, known func(path string) record.Version) bool {
	for path, v := range ParseValues(s.madeOf(all)).Shown() {
		if _, read := all.top.Get(path); !read && known(path) != v {
			return false
		}
	}
	return true
}

// isAsked reports whether the gate has this change already, perhaps in a text with other backends.
func (s *Stepper) isAsked(all *parts) bool {
	asked := setOf(s.asked.differences)
	isNew := func(d difference) bool { return !asked.has(d.Planned) }
	same := len(all.differences) == len(asked) && !slices.ContainsFunc(all.differences, isNew)
	return same && s.newPathsAre(all, ParseValues(s.asked.madeOf).at)
}

// takeReleased reduces the change to the values that have had their turn or were confirmed, if there are any.
func (s *Stepper) takeReleased(ctx context.Context, all *parts) error {
	if len(s.unwritten) > 0 { // these wait for another turn
		return nil
	}
	turns, confirmed := s.o.Gate.releasedValues(), s.o.Gate.Pending().Decision.Confirmed
	if s.Stalled() && !confirmed { // no turn outlasts a wait for room
		return nil
	}
	known := turns.version
	if confirmed {
		turns, known = setOf(s.asked.differences), ParseValues(s.asked.madeOf).at
	}
	ahead, later := turns.divide(all.differences)
	if len(ahead) == 0 || s.staysWhole(all) {
		return nil
	}
	if len(later) > 0 && s.IsStopped() { // all that may pass a stopped change is aside already
		return nil
	}
	part := *all
	if len(later) > 0 {
		if ok, err := s.reduce(ctx, &part, ahead, later); err != nil || !ok {
			return err
		}
	}
	editedSince := confirmed && setOf(ahead)[edition] != turns[edition]
	if !editedSince && s.newPathsAre(&part, known) {
		*all = part
		all.released = Turn{Take: true, Confirmed: confirmed}
	}
	return nil
}

// staysWhole reports whether the change is forced or held as a whole.
func (s *Stepper) staysWhole(all *parts) bool {
	return all.accepted() || s.now.FillHeld != "" || s.hidesPartOfChange()
}

// noteProbe notes the end of a step with a probe. Of several refusals in a row only the first counts, or they could keep expiries waiting.
func (s *Stepper) noteProbe() {
	if !s.Refused() || !s.failedLast {
		s.probed = time.Now()
	}
	s.failedLast = s.Refused()
}

// expiriesWait reports whether the expiries that came during a probe wait a moment for the values that came with them. In a step of
// their own, they would keep these out for another probe.
func (s *Stepper) expiriesWait(all parts) bool {
	until := s.probed.Add(turnTakes)
	if all.moves || !time.Now().Before(until) {
		return false
	}
	s.expectExpiry(until)
	s.tried.expiriesWait = true
	return true
}

// backendsWait reports whether values with a TTL wait that nobody has stopped.
func (s *Stepper) backendsWait(all parts) bool {
	stop := s.o.Journal.Stop()
	if !stop.On {
		return slices.ContainsFunc(all.differences, func(d difference) bool { return d.expires })
	}
	return slices.ContainsFunc(all.aside, func(d difference) bool {
		_, stopped := stoppedAlone(stop, d)
		return !stopped
	})
}
