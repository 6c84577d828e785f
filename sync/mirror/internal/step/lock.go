package step

import (
	"slices"

	"syncagent/sync/mirror/internal/plan"
)

// This file has what a restart lock needs to know about a step.

// IsUrgent reports whether the files of the step under way change without waiting for the lock. That holds for a forced step, for a first
// fill, on which the start of a service may wait, and for one that takes back an expired or revoked value or a rollout.
func (s *Stepper) IsUrgent() bool {
	takesBack := func(i plan.Item) bool { return s.causes[i.Path].takesBack() }
	return s.step.forced || s.fills || s.plan.urgent || slices.ContainsFunc(s.step.items, takesBack)
}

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
