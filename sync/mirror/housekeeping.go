package mirror

import (
	"context"
	"slices"

	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// A chore is a step that nobody has asked for. One rule holds for all: the mirror leaves it out if the check fails with it and passes
// without it. That refuses no change, so it stops no other host. The chores are:
//
//	the undo of a local edit                   edits.go
//	the refill of an emptied directory         refill_guard.go
//	the removal of an emptied subdirectory     remove_dirs.go
//	a directory for a prefix without values    unfilled.go

// dryRun checks some writes and removals without making them. It returns false if the check cannot see them.
type dryRun func(context.Context, []plan.Item) (r trigger.Result, seen bool)

// passes reports whether the check sees the items, and passes with them.
func (try dryRun) passes(ctx context.Context, items []plan.Item) bool {
	r, seen := try(ctx, items)
	return seen && r.Err == nil
}

// checksAhead reports whether a check can judge a step before it is taken.
func (o *Options) checksAhead() bool { return len(o.Check) > 0 && !o.CheckInPlace }

// maxSearchChecks is how often a search runs the check with chores. That finds three bad ones among a thousand.
const maxSearchChecks = 64

// choreSearch finds the chores that a check fails with. The check cannot name them, so they are tried in halves.
type choreSearch struct {
	passes func(chores []plan.Item) bool
	inTime func() bool

	checks int
	good   []plan.Item // the check passes with these together
}

// refused returns the chores without which the check passes; none if it fails in any case. It includes those that the search has not reached.
func (s *choreSearch) refused(chores []plan.Item) []plan.Item {
	if len(chores) == 0 {
		return nil
	}
	passesWithout := s.passes(nil)
	if !passesWithout && len(chores) == 1 {
		return nil
	}
	s.addHalves(chores) // it begins with all of them, since their failure may have had a cause that is over
	rest := withoutItems(chores, s.good)
	for n := 0; n < len(rest) && len(rest) > 1; n++ { // halves may have parted files that pass only together
		if s.add(slices.Concat(rest[:n], rest[n+1:])) {
			rest = rest[n : n+1]
		}
		if s.isOver() {
			break
		}
	}
	if !passesWithout && len(s.good) == 0 {
		return nil
	}
	if len(rest) > 0 && len(s.good) > 0 && s.add(rest) { // another mirror may have repaired the cause during the search
		return nil
	}
	return rest
}

func (s *choreSearch) isOver() bool { return s.checks == maxSearchChecks || !s.inTime() }

func (s *choreSearch) addHalves(chores []plan.Item) {
	if s.add(chores) || len(chores) == 1 || s.isOver() {
		return
	}
	s.addHalves(chores[:len(chores)/2])
	s.addHalves(chores[len(chores)/2:])
}

// add counts chores as good if the check passes with them and those that are good already.
func (s *choreSearch) add(chores []plan.Item) bool {
	if s.isOver() {
		return false
	}
	s.checks++
	more := slices.Concat(s.good, chores)
	if !s.passes(more) {
		return false
	}
	s.good = more
	return true
}
