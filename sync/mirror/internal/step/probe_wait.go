package step

import (
	"cmp"

	"syncagent/sync/mirror/internal/journal"
)

// Each retry restarts an application that may only be slow to come up. So after a probe has refused a step, the retry depends on how the
// old files do. The journal has no room for that, because earlier releases refuse an unknown field. This file keeps it beside the journal,
// under the name of the refusal.

// OldFiles is what the probe says about the files that a rollback has restored. Its values are stored.
type OldFiles string

// What the probe has found.
const (
	OldFilesIgnored OldFiles = ""        // Refusal.Retry decides alone
	OldFilesUnknown OldFiles = "unknown" // their probe has not ended, so there is no retry yet
	OldFilesPassed  OldFiles = "passed"  // the step was at fault, and gets no retry
	OldFilesFailed  OldFiles = "failed"  // the retry waits until the probe passes
)

// Lookout runs the probe on the files in place while no step does. It turns OldFilesUnknown into a result.
type Lookout interface {
	// IsDue reports whether the probe has yet to pass with the files in place.
	IsDue() bool
	// OldFiles returns what SetOldFiles has recorded for the name of a refusal.
	OldFiles(name string) OldFiles
	// SetOldFiles records a result, and forgets those of the refusals that have ended.
	SetOldFiles(name string, result OldFiles, ended func(name string) bool)
}

// nameOf names a refusal. The name of a change stays while values with a TTL come and go, but not every step has one.
func nameOf(r journal.Refusal) string { return cmp.Or(r.Change, r.State) }

func (s *Stepper) oldFiles(r journal.Refusal) OldFiles { return s.o.Lookout.OldFiles(nameOf(r)) }

// SetOldFiles records what the retry of a refusal depends on, until the step is refused again.
func (s *Stepper) SetOldFiles(r journal.Refusal, result OldFiles) {
	s.o.Lookout.SetOldFiles(nameOf(r), result, s.refusalHasEnded)
}

func (s *Stepper) refusalHasEnded(name string) bool {
	for _, v := range s.o.Journal.Stop().Values {
		if nameOf(v.Refusal) == name {
			return false
		}
	}
	now := s.o.Journal.Summary()
	return name != nameOf(now.Refused) && name != nameOf(now.RefusedPart) && name != nameOf(s.rollout.why)
}

// moveRefusal records a refusal of the source's state that continues an earlier one, in one line with n.
func (s *Stepper) moveRefusal(from, to journal.Refusal, n journal.Record) error {
	s.SetOldFiles(to, s.oldFiles(from))
	return s.o.Journal.Refuse(to, n)
}

// mayRetry reports whether a retry may take a refused step.
func (s *Stepper) mayRetry(r journal.Refusal) bool {
	switch s.oldFiles(r) {
	case OldFilesUnknown, OldFilesPassed:
		return false
	case OldFilesFailed:
		return r.Retry && !s.o.Lookout.IsDue()
	}
	return r.Retry
}

// FollowsRevival reports whether the step that is under way is a retry that has waited for the probe to pass with the files before it.
func (s *Stepper) FollowsRevival() bool {
	r, refused := s.recordedRefusal(s.step)
	return s.step.revived || (refused && s.oldFiles(r) == OldFilesFailed)
}

// MayRevive reports whether the step that is under way only has values with a TTL, for a service that was down before it. The files
// before it may never pass the probe again, as with a list whose backends have all gone.
func (s *Stepper) MayRevive() bool { return s.step.revives }
