package mirror

import (
	"slices"

	"syncagent/sync/mirror/internal/plan"
)

// maxUndoChecks is how often a search runs the check with undos. That finds three bad ones among a thousand.
const maxUndoChecks = 64

// undoSearch finds the undos that a check fails with. The check cannot name them, so they are tried in halves.
type undoSearch struct {
	passes func(undos []plan.Item) bool
	inTime func() bool

	checks int
	good   []plan.Item // the check passes with these together
}

// refused returns the undos without which the check passes; none if it fails in any case. It includes those that the search has not reached.
func (s *undoSearch) refused(undos []plan.Item) []plan.Item {
	if len(undos) == 0 {
		return nil
	}
	editsPass := s.passes(nil)
	if !editsPass && len(undos) == 1 {
		return nil
	}
	s.addHalves(undos) // it begins with all of them, since their failure may have had a cause that is over
	rest := withoutItems(undos, s.good)
	for n := 0; n < len(rest) && len(rest) > 1; n++ { // halves may have parted files that pass only together
		if s.add(slices.Concat(rest[:n], rest[n+1:])) {
			rest = rest[n : n+1]
		}
		if s.isOver() {
			break
		}
	}
	if !editsPass && len(s.good) == 0 {
		return nil
	}
	if len(rest) > 0 && len(s.good) > 0 && s.add(rest) { // another mirror may have repaired the cause during the search
		return nil
	}
	return rest
}

func (s *undoSearch) isOver() bool { return s.checks == maxUndoChecks || !s.inTime() }

func (s *undoSearch) addHalves(undos []plan.Item) {
	if s.add(undos) || len(undos) == 1 || s.isOver() {
		return
	}
	s.addHalves(undos[:len(undos)/2])
	s.addHalves(undos[len(undos)/2:])
}

// add counts undos as good if the check passes with them and those that are good already.
func (s *undoSearch) add(undos []plan.Item) bool {
	if s.isOver() {
		return false
	}
	s.checks++
	more := slices.Concat(s.good, undos)
	if !s.passes(more) {
		return false
	}
	s.good = more
	return true
}
