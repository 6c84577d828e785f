package step

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"sync"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/plan"
)

// A command refuses a state of the directory, not a path: it cannot say which file is at fault. So the journal names a refusal by
// a digest of all versions in that state, and of the commands. Any change of the source or of the commands leads to another state,
// which is tried at once. A restart does not, and neither does a value with a TTL that comes or goes: see keepRefusal.

// digest is a hash of a set of versions, whatever their order.
type digest [sha256.Size]byte

// toggle adds a version to the set, or takes it out again.
func (d *digest) toggle(path string, v record.Version) {
	sum := sha256.Sum256([]byte(path + "\x00" + v.String()))
	subtle.XORBytes(d[:], d[:], sum[:])
}

// digestState names the state that the directory has after these writes and removals.
func (s *Stepper) digestState(items []plan.Item) string {
	d := digest(sha256.Sum256([]byte(s.o.Commands)))
	next := make(map[string]bool, len(items))
	for _, i := range items {
		next[i.Path] = true
		if i.HasDesired {
			d.toggle(i.Path, i.Desired.Version)
		}
	}
	s.o.Journal.EachBase(func(path string, b plan.Base) {
		if v := b.Written(); !next[path] && (b.Left == nil || !v.IsZero()) {
			d.toggle(path, v)
		}
	})
	return hex.EncodeToString(d[:])
}

// digestChange names a change; it is empty for none.
func (s *Stepper) digestChange(change []difference) string {
	if len(change) == 0 {
		return ""
	}
	var d digest
	for _, c := range change {
		path := c.Path
		if s.o.Composer == nil || path == s.absolute(s.o.File) { // as in the journals of all releases
			path = s.relative(path)
		}
		d.toggle(path, c.Version)
	}
	return hex.EncodeToString(d[:])
}

func digestText(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:])
}

func (s *Stepper) digestCommands() string { return digestText(s.o.Commands) }

// keepRefusal moves the refusal of the change to the state that the whole step leads to now, if that differs only by values with a TTL.
// Otherwise each backend that comes or goes would have the service load the refused files again.
func (s *Stepper) keepRefusal(all parts, whole step) error {
	before := s.o.Journal.Summary().Refused
	r, origin := before, before
	if all.inherited.Why != "" {
		r, origin = all.inherited, all.inherited
		r.Change = whole.change
	}
	if r.Change == "" || whole.change == "" {
		return nil
	}
	state, madeOf := s.digestState(whole.items), ""
	if s.o.Composer != nil {
		madeOf = digestText(whole.items[0].Desired.MadeOf)
	}
	sameChange := r.Change == whole.change && r.Commands == s.digestCommands() && !all.moves
	edited := s.o.Composer != nil && r.MadeOf == madeOf // the same values give another text
	from, next := before, before
	if r.State == state || sameChange && !edited {
		from = origin
		next, s.refusedNow[state] = r, s.refusedNow[r.State]
		next.State, next.Change, next.Commands, next.MadeOf = state, whole.change, s.digestCommands(), madeOf
	}
	if all.moves { // that may be the repair
		next.Commands = ""
	}
	if next == before {
		return nil
	}
	return s.moveRefusal(from, next, journal.Record{})
}

// recordedRefusal returns the refusal of the state that a step leads to; false if there is none.
func (s *Stepper) recordedRefusal(st step) (journal.Refusal, bool) {
	all := s.o.Journal.Summary()
	if !all.Refuses() || len(st.items) == 0 {
		return journal.Refusal{}, false
	}
	state := s.digestState(st.items)
	if all.Refused.State == state {
		return all.Refused, true
	}
	return all.RefusedPart, all.RefusedPart.State == state
}

// Repeats reports whether the step that is under way may be a retry. The journal does not name the refused states of all values that
// are set aside.
func (s *Stepper) Repeats() bool {
	_, refused := s.recordedRefusal(s.step)
	return refused || s.step.aside
}

// refusalOf returns why a step is not to be taken in this pass; empty if it may be.
func (s *Stepper) refusalOf(st step) string {
	r, refused := s.recordedRefusal(st)
	again := s.mayRetry(r) || s.o.Once // to call Once is to ask for another try
	if !refused || (again && s.retry && !s.refusedNow[r.State]) {
		return ""
	}
	return r.Why
}

// AllowRetry lets the next retry take the refused change, if Gate.AskRetry was called, and reports whether it does. The journal keeps
// that until the change has a new verdict, since the retry may have to wait for a restart lock.
func (s *Stepper) AllowRetry() (bool, error) {
	r := s.o.Journal.Summary().Refused
	if !s.o.Gate.retry.Swap(false) || r.Change == "" {
		return false, nil
	}
	r.Retry = true
	s.SetOldFiles(r, OldFilesIgnored)
	return true, s.o.Journal.Refuse(r, journal.Record{})
}

// NoteAttempt records the step under way before it is tried in waves, and whether the service is down already. Then a refusal says
// nothing about the change, and must not stop other hosts.
func (s *Stepper) NoteAttempt(isDown func() bool) error {
	isDown = sync.OnceValue(isDown) // it runs the probe
	s.step.unprobed = s.o.Probes && s.step.drops && !s.step.forced && isDown()
	s.step.revives = s.o.Probes && s.step.expiring && !s.step.forced && isDown()
	if !s.o.Waves || s.step.forced {
		return nil
	}
	onTop := s.step.aside || s.step.ahead
	s.step.down = onTop && isDown()
	if s.step.change == "" || onTop || s.fills {
		return s.o.Journal.TryOther()
	}
	return s.o.Journal.Try(journal.Attempt{Change: s.step.change, Down: downBefore(s.step.change, s.o.Journal.Summary(), isDown), Last: true})
}

// downBefore returns Attempt.Down for a change. If it has found the service working once, that stays: it may have taken it down.
func downBefore(change string, now journal.Summary, isDown func() bool) (none progress.FailureKind) {
	last := now.Attempt
	switch {
	case last.Change == change && !last.Down.WasDown(), !isDown():
		return none
	case last.Change == change:
		return last.Down
	case now.Verdict.Result == progress.ResultOpen && last.Down != progress.FailureDownBefore:
		return progress.FailureCutShort
	}
	return progress.FailureDownBefore
}

// NewRefusal returns a refusal of the step that is under way. After a crash that is the state which the directory has.
func (s *Stepper) NewRefusal(why string, kind progress.FailureKind) journal.Refusal {
	if s.Incomplete() { // the files that are missing may be what the command wants
		kind = progress.FailureUnclear
	}
	if a := s.o.Journal.Summary().Attempt; a.Change == s.step.change && a.Down.WasDown() {
		kind = a.Down
	}
	if s.step.down {
		kind = progress.FailureDownBefore
	}
	r := journal.Refusal{State: s.digestState(s.step.items), Change: s.step.change, Why: why, Retry: true, Kind: kind}
	if before := s.o.Journal.Summary().Refused; before.State == r.State { // a retry needs no new record
		r.Commands, r.MadeOf = before.Commands, before.MadeOf
	}
	return r
}

// Refuse records that the step under way was refused, in one line with n.
func (s *Stepper) Refuse(r journal.Refusal, n journal.Record) error {
	return s.RefuseWith(r, OldFilesIgnored, n)
}

// RefuseWith is Refuse with a retry that depends on the old files.
func (s *Stepper) RefuseWith(r journal.Refusal, old OldFiles, n journal.Record) error {
	defer s.SetOldFiles(r, old) // after a crash in between, the earlier result keeps the retry back
	s.refusal, s.refusedNow[r.State] = r.Why, true
	if s.step.whole || s.step.ahead {
		return s.o.Journal.Refuse(r, n)
	}
	return s.o.Journal.RefusePart(r, n)
}

// clearRefusals forgets what was refused. Values that were stopped on their own stay so: the next plan makes them the change.
func (s *Stepper) clearRefusals() error {
	var n journal.Record
	if s.IsStopped() && len(s.o.Gate.SetAside()) == 0 {
		n.Stop = &journal.Stop{}
	}
	defer s.SetOldFiles(journal.Refusal{}, OldFilesIgnored) // it forgets those that have ended
	return s.o.Journal.ForgetRefusals(n)
}
