package state

import (
	"cmp"
	"errors"
	"maps"
	"math"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/alarmcode"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
	"syncagent/sync/wave"
)

// ReportRevision is the revision of the reports in this file. A service of 0.10.0 leaves fields out until an answer has named it.
const ReportRevision = 10

// Message returns the state as a report.
func (s *Full) Message() *apiv1.ReportMirrorRequest {
	now := time.Now()
	rest := &apiv1.MirrorState{Last: VerdictMessage(s.Last, now), Template: s.Template, Commands: s.Commands, WaitingAside: WaitingValues(s.Aside)}
	rest.Definition, rest.TrialRuns = uint64(s.Definition), s.TrialRuns
	rest.Unrendered, rest.LacksLock = WaitingValues(s.Unrendered), s.LacksLock
	rest.SharedOutput, rest.SharedScope = s.SharedOutput, s.SharedScope
	rest.CommandsMs, rest.ChangedMs = s.CommandsTake.Milliseconds(), max(s.Changed.UnixMilli(), 0)
	for _, code := range slices.Sorted(maps.Keys(s.Faults)) {
		if s.Faults[code] != "" {
			rest.Faults = append(rest.Faults, &apiv1.MirrorFault{Code: code, Message: s.Faults[code]})
		}
	}
	for _, p := range s.Paces {
		rest.Paces = append(rest.Paces, &apiv1.WavePace{Waves: p.Steps, HoldMs: p.Hold.Milliseconds()})
	}
	for _, v := range s.Unsettled {
		rest.Unsettled = append(rest.Unsettled, VerdictMessage(v, now))
	}
	return &apiv1.ReportMirrorRequest{
		Revision: ReportRevision, Mirror: s.Status, Triggers: s.Triggers, State: rest,
		Waiting: WaitingValues(s.Waiting), Refused: WaitingValues(s.Refused), Behind: WaitingValues(s.Good.Behind), BehindKnown: s.Good.Known,
	}
}

// OfReport is the reverse of Full.Message.
func OfReport(r *apiv1.ReportMirrorRequest, now time.Time) (Full, error) {
	rest := r.GetState()
	s := Full{
		Status: r.GetMirror(), Triggers: r.GetTriggers(), Faults: map[string]string{},
		Last: verdictOf(rest.GetLast(), now), Template: rest.GetTemplate(), Commands: rest.GetCommands(),
	}
	s.Definition = progress.Definition(rest.GetDefinition())
	s.LacksLock, s.TrialRuns = rest.GetLacksLock(), rest.GetTrialRuns()
	s.SharedOutput, s.SharedScope = rest.GetSharedOutput(), rest.GetSharedScope()
	s.CommandsTake = time.Duration(min(max(rest.GetCommandsMs(), 0), math.MaxInt32)) * time.Millisecond
	if rest.GetChangedMs() > 0 {
		s.Changed = time.UnixMilli(rest.GetChangedMs())
	}
	for _, f := range rest.GetFaults() {
		if slices.Contains(FaultCodes, f.GetCode()) {
			s.Faults[f.GetCode()] = f.GetMessage()
		}
	}
	for _, v := range rest.GetUnsettled()[max(0, len(rest.GetUnsettled())-MaxUnsettled):] {
		s.Unsettled = append(s.Unsettled, verdictOf(v, now))
	}
	for _, p := range rest.GetPaces() {
		pace := wave.Pace{Steps: p.GetWaves(), Hold: cmp.Or(time.Duration(p.GetHoldMs())*time.Millisecond, DefaultHold)}
		err := spec.CheckWaves(pace.Steps, pace.Hold, 0)
		if err != nil {
			return s, &api.Error{Code: api.CodeBadRequest, Message: err.Error()}
		}
		s.Paces = append(s.Paces, pace)
	}
	var waiting, aside, refused, unrendered, behind error
	s.Aside, aside = WaitingOf(rest.GetWaitingAside())
	s.Waiting, waiting = WaitingOf(r.GetWaiting())
	s.Refused, refused = WaitingOf(r.GetRefused())
	s.Unrendered, unrendered = WaitingOf(rest.GetUnrendered())
	s.Good.Behind, behind = WaitingOf(r.GetBehind())
	s.Good.Known = r.GetBehindKnown()
	s.TriesWith = r.GetTests()
	if s.Status.GetVerdict() == nil { // a bare report
		s.Status.Verdict = &apiv1.Verdict{Result: apiv1.Verdict_RESULT_PASSED}
	}
	return s, cmp.Or(waiting, aside, refused, unrendered, behind)
}

// Message returns the answer to a question of the agent.
func (f *File) Message(q *apiv1.MirrorQuestion) *apiv1.MirrorAnswer {
	a := &apiv1.MirrorAnswer{Path: q.GetPath(), Version: q.GetVersion(), LeftOut: !f.Mirrored}
	if !f.Mirrored {
		return a
	}
	now := time.Now()
	a.FileVersion, a.Missing, a.Trial, a.Due = kv.VersionText(f.Version), f.Missing, f.Trial, f.Due
	a.Reason, a.FaultVersion, a.FaultKind = reasons.Message(f.Fault), kv.VersionText(f.FaultOf), uint32(f.Kind)
	a.Verdict, a.Next, a.Aside = VerdictMessage(f.Verdict, now), VerdictMessage(f.Next, now), f.Aside
	a.Unmanaged, a.SameText, a.InOldText = f.Unmanaged, f.SameText, f.InOldText
	return a
}

// FileOf is the reverse of File.Message, for an answer that came with a state.
func FileOf(a *apiv1.MirrorAnswer, with *Mirror, now time.Time) File {
	if a.GetLeftOut() {
		return File{}
	}
	version, _ := OptionalVersion(a.GetFileVersion()) // an invalid one is none
	faultOf, _ := OptionalVersion(a.GetFaultVersion())
	return File{Mirrored: true, InOldText: a.GetInOldText(), Progress: mirror.Progress{
		Version: version, Missing: a.GetMissing(), Trial: a.GetTrial(), Due: a.GetDue(), Unmanaged: a.GetUnmanaged(),
		Unchecked: with.Faults[alarmcode.MirrorUnchecked] != "",
		Fault:     reasons.Of(a.GetReason()), FaultOf: faultOf, Kind: progress.FaultKind(min(a.GetFaultKind(), math.MaxUint8)),
		Verdict: verdictOf(a.GetVerdict(), now), Next: verdictOf(a.GetNext(), now), Aside: a.GetAside(), SameText: a.GetSameText(),
	}}
}

// VerdictMessage returns a verdict with its age at now, unless that is zero.
func VerdictMessage(v progress.Verdict, now time.Time) *apiv1.Verdict {
	m := &apiv1.Verdict{
		Result: apiv1.Verdict_Result(v.Result), Why: v.Why, Failure: uint32(v.Failure), Change: v.Change,
		Tests: uint32(v.Tests), Template: v.Template, InTurn: v.InTurn,
	}
	if !now.IsZero() && !v.Since.IsZero() {
		m.AgeMs = now.Sub(v.Since).Milliseconds()
	}
	return m
}

// verdictOf is the reverse of VerdictMessage.
func verdictOf(m *apiv1.Verdict, now time.Time) progress.Verdict {
	v := progress.Verdict{
		Why: m.GetWhy(), Failure: FailureKindOf(m.GetFailure()), Change: m.GetChange(),
		Evidence: progress.Evidence{Tests: progress.Tests(m.GetTests()), Template: m.GetTemplate(), InTurn: m.GetInTurn()},
		Since:    now.Add(-time.Duration(min(max(m.GetAgeMs(), 0), math.MaxInt32)) * time.Millisecond),
	}
	if _, known := apiv1.Verdict_Result_name[int32(m.GetResult())]; known {
		v.Result = progress.Result(m.GetResult())
	}
	return v
}

// WaitingOf is the reverse of WaitingValues. It checks paths and versions.
func WaitingOf(list []*apiv1.WaitingValue) (waiting []mirror.Planned, err error) {
	for _, w := range list {
		v, badVersion := OptionalVersion(w.GetVersion()) // of the delete, if it is empty
		had, badHad := OptionalVersion(w.GetHad())
		if errors.Join(record.CheckPath(w.GetPath()), badVersion, badHad) != nil {
			return nil, &api.Error{Code: api.CodeBadRequest, Message: "a value that waits has no valid path or version"}
		}
		waiting = append(waiting, mirror.Planned{Path: w.GetPath(), Version: v, Had: had})
	}
	return waiting, nil
}

// OptionalVersion is the reverse of kv.VersionText.
func OptionalVersion(text string) (v record.Version, err error) {
	if text != "" {
		v, _, err = record.ParseVersion(text)
	}
	return v, err
}

// WaitingValues returns a change as a part of a message.
func WaitingValues(change []mirror.Planned) (list []*apiv1.WaitingValue) {
	for _, p := range change {
		list = append(list, &apiv1.WaitingValue{Path: p.Path, Version: kv.VersionText(p.Version), Had: kv.VersionText(p.Had)})
	}
	return list
}

// FailureKindOf reads the kind of a failure in a message.
func FailureKindOf(number uint32) progress.FailureKind {
	return progress.FailureKind(min(number, math.MaxUint8))
}

// ReportHeld is how long the agent delays its answer to a report, in case it gets a question for the service.
const ReportHeld = time.Second
