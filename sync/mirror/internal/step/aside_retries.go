package step

import (
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
)

// This file says when a value that is stopped behind a stopped change gets another try.

// asideRetries chooses the refused values to retry. A round has all that a check has refused, since that does not disturb the service,
// and one write of the others. It lasts for several passes, and takes turns with new values.
type asideRetries struct {
	left     valueSet // of this round
	rounds   int
	isNext   bool // new values have just gone ahead of this round
	recovers bool // the service has loaded what it refused before, so another round follows at once
}

// due returns those of the values to retry that the round has yet to try. With mayBegin, a new round follows one that has ended.
func (r *asideRetries) due(retried []difference, stop journal.Stop, mayBegin bool) []difference {
	due, _ := partition(retried, func(d difference) bool { return r.left.has(d.Planned) })
	r.left = setOf(due)
	if len(due) > 0 || (!mayBegin && !r.recovers) {
		return due
	}
	due, loaded := partition(retried, func(d difference) bool { return stop.Values[d.Path].Refusal.Kind == progress.FailureCheck })
	loaded, _ = oneWrite(loaded, r.rounds)
	due = append(due, loaded...)
	r.left, r.isNext, r.recovers = setOf(due), false, false
	r.rounds++
	return due
}

// tried takes in the values of the next step, and whether that is a retry.
func (r *asideRetries) tried(values []difference, retry bool) {
	r.isNext = !retry && len(r.left) > 0
	for _, d := range values {
		delete(r.left, d.Path)
	}
}

// passed takes in the refusal that a value had before it passed; the zero value is none.
func (r *asideRetries) passed(before journal.Refusal) {
	if before.Retry && before.Kind != progress.FailureCheck {
		r.recovers = true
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

// liftHolds takes the writes out of a stop that no other host stops any more.
func (s *Stepper) liftHolds(stop journal.Stop, aside []difference) {
	held, _ := partition(aside, func(d difference) bool { return stop.Values[d.Path].Held != "" })
	lifted, others := partition(held, func(d difference) bool { return s.o.Gate.isLifted(d.Planned) })
	stays := map[record.ID]bool{}
	for _, v := range writesOf(others) {
		stays[v.Write] = true
	}
	for _, d := range lifted {
		if !stays[d.by.Write] {
			delete(stop.Values, d.Path)
		}
	}
}

// reopenRests takes the refused writes out of a stop that have lost a value. That may have been the wrong one.
func reopenRests(stop journal.Stop, change []difference) {
	now, refused, changed := setOf(change), map[string]record.ID{}, map[record.ID]bool{}
	for path, v := range stop.Values {
		version, _, err := record.ParseVersion(v.Version)
		if err != nil || version.IsZero() || v.Refusal.Why == "" {
			continue
		}
		refused[path] = version.Write
		if now.version(path) != version {
			changed[version.Write] = true
		}
	}
	for path, write := range refused {
		if changed[write] {
			delete(stop.Values, path)
		}
	}
}
