package step

import (
	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
)

// asideRetries chooses which refused values behind a stopped change get another try. A round has all that a check has refused, since that
// does not disturb the service, and one write of the others. It lasts for several passes, so that new values can go first.
type asideRetries struct {
	left   valueSet // of this round
	rounds int
}

// due returns those of the stopped values that the round has yet to try. With mayBegin, a new round follows one that has ended.
func (r *asideRetries) due(stopped []difference, stop journal.Stop, mayBegin bool) []difference {
	retried, _ := partition(stopped, func(d difference) bool { return stop.Values[d.Path].Refusal.Retry })
	due, _ := partition(retried, func(d difference) bool { return r.left.has(d.Planned) })
	if len(due) > 0 || !mayBegin {
		return due
	}
	due, loaded := partition(retried, func(d difference) bool { return stop.Values[d.Path].Refusal.Kind == progress.FailureCheck })
	loaded, _ = oneWrite(loaded, r.rounds)
	due = append(due, loaded...)
	r.left = setOf(due)
	r.rounds++
	return due
}

// tried takes values out of the round.
func (r *asideRetries) tried(values []difference) {
	for _, d := range values {
		delete(r.left, d.Path)
	}
}

// RetriesAside reports whether a value that is set aside waits for a retry. Its file need not be failing: another host may hold that.
func (s *Stepper) RetriesAside() bool {
	for _, a := range s.o.Gate.SetAside() {
		if a.Refusal.Retry {
			return true
		}
	}
	return false
}
