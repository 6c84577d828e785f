package step

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"

	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A command refuses a state of the directory, not a path: it cannot say which file is at fault. So the journal names a refusal by
// a digest of all versions in that state, and of the commands. Any change of the source or of the commands leads to another state,
// which is tried at once. A restart does not.

// digest is a hash of a set of versions, whatever their order.
type digest [sha256.Size]byte

// toggle adds a version to the set, or takes it out again.
func (d *digest) toggle(path string, v record.Version) {
	sum := sha256.Sum256([]byte(path + "\x00" + v.String()))
	subtle.XORBytes(d[:], d[:], sum[:])
}

// digestState names the state that the directory has after these writes and removals.
func (s *Stepper) digestState(items []plan.Item) string {
	d := digest(sha256.Sum256([]byte(s.Commands)))
	next := make(map[string]bool, len(items))
	for _, i := range items {
		next[i.Path] = true
		if i.HasDesired {
			d.toggle(i.Path, i.Desired.Version)
		}
	}
	s.Journal.EachBase(func(path string, b plan.Base) {
		if !next[path] {
			d.toggle(path, b.Version)
		}
	})
	return hex.EncodeToString(d[:])
}

// digestChange names a change; it is empty for none.
func digestChange(items []plan.Item) string {
	if len(items) == 0 {
		return ""
	}
	var d digest
	for _, i := range items {
		d.toggle(i.Path, nextVersion(i))
	}
	return hex.EncodeToString(d[:])
}

// recordedRefusal returns the refusal of the state that a step leads to; false if there is none.
func (s *Stepper) recordedRefusal(st step) (journal.Refusal, bool) {
	all := s.Journal.Summary().Refusals
	if !all.Any() || len(st.items) == 0 {
		return journal.Refusal{}, false
	}
	state := s.digestState(st.items)
	if all.Whole.State == state {
		return all.Whole, true
	}
	return all.Part, all.Part.State == state
}

// refusalOf returns why a step is not to be taken in this pass; empty if it may be.
func (s *Stepper) refusalOf(st step) string {
	r, refused := s.recordedRefusal(st)
	if !refused || r.Retry && s.Retry && !s.refusedNow[r.State] {
		return ""
	}
	return r.Why
}

// NoteHealth finds out, before the step under way, whether the service is down already. Then a refusal says nothing about the change,
// and must not stop other hosts. That does not hold for a step that is tried again: its first try may have taken the service down.
func (s *Stepper) NoteHealth(down func() bool) {
	r, again := s.recordedRefusal(s.step)
	judged := s.Waves && s.step.whole && !s.step.forced && !s.fills
	s.step.wasDown = judged && !s.interrupted && (!again || r.Grounds == progress.GroundsBefore) && down()
	s.interrupted = s.interrupted && !s.step.whole
}

// NoteInterrupted says that the step under way goes back without a verdict. It may have taken the service down, so the next step
// must not count as the victim of an earlier failure. If the service was down before, the journal keeps these grounds, with no state
// that they refuse. It writes n in the same line.
func (s *Stepper) NoteInterrupted(n journal.Record) error {
	s.interrupted = !s.step.wasDown
	if all := s.Journal.Summary().Refusals; s.step.wasDown && all.Whole.State == "" {
		all.Whole.Grounds, n.Refused = progress.GroundsBefore, &all
	}
	return s.Journal.Append(n)
}

// NewRefusal returns a refusal of the step that is under way. After a crash that is the state which the directory has.
func (s *Stepper) NewRefusal(why string, grounds progress.Grounds) journal.Refusal {
	if s.step.wasDown {
		grounds = progress.GroundsBefore
	}
	return journal.Refusal{State: s.digestState(s.step.items), Change: s.step.change, Why: why, Retry: true, Grounds: grounds}
}

// Refuse records that the step under way was refused, in one line with n.
func (s *Stepper) Refuse(r journal.Refusal, n journal.Record) error {
	before := s.Journal.Summary().Refusals
	all := before
	if s.step.whole {
		all.Whole = r
	} else {
		all.Part = r
	}
	s.Refused, s.refusedNow[r.State] = r.Why, true
	if all == before && !n.Back {
		return nil
	}
	n.Refused = &all
	return s.Journal.Append(n)
}

// clearRefusals forgets what was refused.
func (s *Stepper) clearRefusals() error {
	if !s.Journal.Summary().Refusals.Any() {
		return nil
	}
	return s.Journal.Append(journal.Record{Refused: &journal.Refusals{}})
}
