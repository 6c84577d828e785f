package step

import (
	"maps"
	"slices"

	"syncagent/sync/mirror/internal/plan"
)

// This file has what a restart lock needs to know about a step.

// noteValues remembers which values a plan changes. A plan without changes leaves those of the last one, whose command may be yet to come.
func (s *Stepper) noteValues(p plan.Plan) {
	if s.o.MayRun == nil || len(p.Changes()) == 0 {
		return
	}
	var values []Planned
	if !s.fills { // first files wait for no lock
		values = s.changedValues(p.Changes())
	}
	s.o.Gate.changing.Store(&values)
}

// changedValues returns the values that some items of the plan change. For a composed file, these are the values in its text.
func (s *Stepper) changedValues(items []plan.Item) (values []Planned) {
	if s.o.Composer != nil {
		b, _ := s.o.Journal.Base(s.o.File)
		had, next := ParseValues(b.MadeOf), ParseValues(s.desired(s.o.File).MadeOf)
		paths := had.Shown()
		maps.Copy(paths, next.Shown())
		for path := range paths {
			if _, read := next.Get(path); read {
				values = append(values, Planned{Path: path, Version: next[path], Had: had[path]})
			}
		}
	} else {
		for _, i := range items {
			values = append(values, s.planned(i))
		}
	}
	return slices.DeleteFunc(values, func(v Planned) bool { return v.Version == v.Had })
}

// IsUrgent reports whether the files of the step under way change without waiting for the lock. That holds for a forced step, for a first
// fill, on which the start of a service may wait, and for one that takes back an expired or revoked value or a rollout.
func (s *Stepper) IsUrgent() bool {
	takesBack := func(i plan.Item) bool { return s.causes[i.Path].takesBack() }
	return s.step.forced || s.fills || s.plan.urgent || slices.ContainsFunc(s.step.items, takesBack)
}

// GaveWay notes that the step under way has stopped waiting for the lock.
func (s *Stepper) GaveWay() { s.now.FillWaited = s.fills }

// SkipsCheck reports whether the command after a forced change of a file runs whatever the check would say: an operator has confirmed
// the change, or the application must drop a value that has expired or was revoked.
func (s *Stepper) SkipsCheck(path string) bool { return s.plan.confirmed || s.IsVoid(path) }

// refusalWithoutLock keeps a change refused until the host has its restart lock. A retry does not wait at the gate.
func (s *Stepper) refusalWithoutLock(all *parts, whole step) string {
	refused := s.o.Journal.Summary().Refused
	if s.o.MayRun == nil || len(all.change) == 0 || refused.Change != whole.change || s.o.MayRun() {
		return ""
	}
	return refused.Why
}
