package mirrors

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/cause"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
	"syncagent/sync/trigger"
)

// Agents and services of earlier releases know no verdicts, and say some things only in English. This file converts their reports, so
// that no other code has to know.

// inPlace stands for the number of a change whose files an earlier release has in place.
const inPlace = 1

// verdictRevision is the first revision of reports that has verdicts.
const verdictRevision = 4

// forEarlierAgent removes from a report what an agent of that revision would refuse, and adds what it has in place of that.
func forEarlierAgent(r *apiv1.ReportMirrorRequest, revision uint32, try progress.LastTry) {
	if revision >= reportRevision {
		return
	}
	for _, a := range r.GetAnswers() {
		a.SameText = false
	}
	if revision == 7 {
		r.Revision = revision
		return
	}
	r.Mirror.RestartLock, r.Mirror.LockWait = "", ""
	if r.GetState() != nil {
		r.State.LacksLock, r.State.LockOnly = false, false
	}
	if h := r.GetResult().GetHolds(); h != nil {
		h.Locked, h.Holds = false, holds(h.GetHolds()).without(apiv1.MirrorHold_KIND_LOCK)
		for _, one := range h.GetHolds() {
			one.OnlyLock = false
		}
	}
	if revision < 6 {
		r.Mirror.ProbeFails = false
	}
	if revision < 5 {
		for _, a := range r.GetAnswers() {
			a.Unmanaged = false
		}
	}
	if revision >= verdictRevision {
		r.Revision = revision
		return
	}
	r.Revision, r.State = 0, nil
	r.Mirror.Waits, r.Mirror.Verdict, r.Mirror.PublicError, r.Mirror.ProbeMs = "", nil, "", 0
	for _, a := range r.GetAnswers() {
		if a.GetVerdict().GetResult() == apiv1.Verdict_RESULT_REFUSED {
			a.TriggerFault = a.GetVerdict().GetWhy()
		}
		a.Verdict, a.Next, a.FaultKind, a.Aside = nil, nil, 0, false
	}
	r.TryResult, r.Grounds = uint32(try.Result), uint32(try.Grounds)
	if revision < 3 {
		r.TryResult = 0
	}
	if revision < 2 {
		r.Mirror.Cause = ""
	}
	if revision < 1 {
		r.Tests, r.ShareOutput, r.Mirror.Unchecked, r.Grounds = 0, false, "", 0
		r.Refused, r.Behind, r.BehindKnown = nil, nil, false
	}
}

// CompleteStatus gives the status of a mirror from an earlier release its verdict, its cause and the reason why a change waits. It leaves others as
// they are.
func CompleteStatus(m *apiv1.Mirror, triggers []*apiv1.Trigger) {
	if m.GetVerdict() != nil {
		return
	}
	for _, note := range m.GetNotes() {
		if why, waits := strings.CutPrefix(note, mirror.WaitsForTurn); waits {
			m.Waits = why
		}
	}
	if m.GetCause() == "" && strings.HasPrefix(m.GetLastError(), mirror.HeldBack) {
		m.Cause = cause.Stopped
	}
	denied := strings.Contains(m.GetLastError(), syscall.EROFS.Error()) || strings.Contains(m.GetLastError(), syscall.EACCES.Error())
	if m.GetCause() == "" && m.GetState() == string(mirror.StateFailing) && denied {
		m.Cause = cause.Denied
	}
	m.Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_PASSED}
	if t := failedTrigger(triggers); t != nil {
		m.Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_REFUSED, Change: inPlace, Why: exitOf(t)}
	} else if slices.ContainsFunc(triggers, (*apiv1.Trigger).GetPending) {
		m.Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_OPEN, Change: inPlace}
	}
}

// failedTrigger returns the first trigger whose last run has failed; nil if there is none.
func failedTrigger(triggers []*apiv1.Trigger) *apiv1.Trigger {
	for _, t := range triggers {
		if t.GetLastExit() != 0 {
			return t
		}
	}
	return nil
}

func exitOf(t *apiv1.Trigger) string {
	return fmt.Sprintf("run command: exit status %d", t.GetLastExit())
}

// completeEarlier adds to the state of an earlier service what later ones send.
func (s *state) completeEarlier(r *apiv1.ReportMirrorRequest) {
	m := s.status
	CompleteStatus(m, s.triggers)
	if m.GetPrefix() == api.ServicesPrefix { // its check runs in place, and is never blind
		s.faults[alarmcode.Services] = m.GetUnchecked()
	} else {
		s.faults[alarmcode.MirrorUnchecked] = m.GetUnchecked()
	}
	if t := failedTrigger(s.triggers); t != nil {
		s.faults[alarmcode.TriggerFailed] = triggerFailure(t.GetPath(), exitOf(t))
	}
	if progress.Tests(waveSettingsOf(r).Tests).Has(progress.TestCommand) {
		s.commands = []string{"/"}
	}
	holds := s.word() == mirror.StateHeld && len(s.waiting) > 0 && m.GetFiles() > 0
	if holds && !s.good.known { // the first releases name only what waits
		s.good = lastGood{s.waiting, true}
	}
	files := verdictOf(m.GetVerdict(), s.last.Since)
	if files.Result != progress.ResultPassed {
		s.unsettled = []progress.Verdict{files}
	}
	s.last = attemptOfEarlier(r)
	decided := s.last.Result == progress.ResultOpen || s.last.Result == progress.ResultRefused
	known := s.last.Result == progress.ResultPassed || s.word() == mirror.StateOK || files.Result == progress.ResultRefused
	if !decided && known {
		files.Failure = s.last.Failure
		s.last = files
	}
}

func attemptOfEarlier(r *apiv1.ReportMirrorRequest) progress.Verdict {
	v := progress.Verdict{Failure: failureKindOf(r.GetGrounds())}
	if r.GetTryResult() <= uint32(progress.ResultRefused) {
		v.Result = progress.Result(r.GetTryResult())
	}
	return v
}

// completeEarlier adds the kind of fault and the verdicts to the answer of an earlier service. Such a service does not say which tests
// have run. As under its own release, all that it has count if its gate has let the version through, which inTurn says.
func (f *fileState) completeEarlier(a *apiv1.MirrorAnswer, r *apiv1.ReportMirrorRequest, with *state, inTurn bool) {
	switch {
	case strings.HasPrefix(f.Fault, mirror.HeldBack):
		f.Kind = progress.FaultHeld
		if progress.ParseWait(f.Fault).Path != "" { // the files that it names are not for every host
			f.Kind = progress.FaultStopped
		}
	case with.word() == mirror.StateFailing && f.FaultOf.IsZero():
		f.Kind = progress.FaultMirror
	}
	try := attemptOfEarlier(r)
	v := progress.Verdict{Change: inPlace, Result: progress.ResultPassed}
	v.Tests, v.InTurn = progress.Tests(waveSettingsOf(r).Tests), inTurn
	switch {
	case a.GetTriggerFault() != "" && try.Result != progress.ResultOpen:
		v.Result, v.Why, v.Failure = progress.ResultRefused, a.GetTriggerFault(), try.Failure
	case slices.Contains(f.Due, trigger.Unread):
		v.Result, v.Why = progress.ResultUnjudged, "files of triggers cannot be read"
	case f.Trial, len(f.Due) > 0, a.GetTriggerFault() != "":
		v.Result = progress.ResultOpen
	case with.status.GetUnchecked() != "":
		v.Result, v.Why = progress.ResultUnjudged, with.status.GetUnchecked()
	}
	f.Verdict, f.Next = v, try
	sawOldFiles := try.Failure == progress.FailureCheck && f.Unchecked
	switch {
	case try.Result == progress.ResultOpen:
	case try.Result == progress.ResultPassed, sawOldFiles:
		f.Next = progress.Verdict{Result: progress.ResultUnjudged}
	default:
		f.Next.Result = progress.ResultRefused
	}
}

// dateEarlier gives the verdict in such an answer the time at which the agent first heard it, which is where the hold of the waves
// begins. Before is the last answer about the same path.
func (f *fileState) dateEarlier(before fileState, now time.Time) {
	sameFile := f.Version == before.Version && f.Missing == before.Missing
	f.Verdict.Since = now
	if sameFile && f.Verdict.Result == before.Verdict.Result {
		f.Verdict.Since = before.Verdict.Since
	}
}
