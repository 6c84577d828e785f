package mirrors

import (
	"context"
	"maps"
	"math"
	"reflect"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/crdtstore/record"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

const (
	reportHeld     = time.Second // how long a report waits for questions
	reportRevision = 3           // see apiv1.ReportMirrorResponse
)

// report takes what a mirror says, and returns what to ask it.
func (s *services) report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	m, hold := r.GetMirror(), time.Duration(r.GetHoldMs())*time.Millisecond
	prefix, err := record.CleanPrefix(m.GetPrefix())
	if err != nil || r.GetId() == "" || len(r.GetId()) > 64 || m.GetDir() == "" {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "want an ID, a prefix and a directory", Err: err}
	}
	if err := config.CheckWaves(r.GetWaves(), hold, 0); err != nil {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: err.Error()}
	}
	waiting, err := waitingOf(r.GetWaiting())
	if err != nil {
		return nil, err
	}
	refused, err := waitingOf(r.GetRefused())
	if err != nil {
		return nil, err
	}
	behind, err := waitingOf(r.GetBehind())
	if err != nil {
		return nil, err
	}
	m.Prefix = prefix
	if !serviceName.MatchString(m.GetName()) { // earlier releases ignored it
		m.Name = ""
	}
	one, err := s.take(r, waiting, refused, lastGood{behind, r.GetBehindKnown()})
	if one == nil {
		return &apiv1.ReportMirrorResponse{}, err
	}
	held := reportHeld
	turn, looked := s.decide(one, waiting)
	if turn.GetTake() {
		held = 0
	}
	select {
	case <-looked:
		turn, _ = s.decide(one, waiting)
	case <-one.wake:
	case <-time.After(held):
	case <-ctx.Done(): // the mirror has ended
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended(r.GetId())
		return nil, ctx.Err()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	next := &apiv1.ReportMirrorResponse{Questions: slices.Collect(maps.Values(one.questions)), Turn: turn, Revision: reportRevision}
	clear(one.questions)
	if one.command != nil && !one.command.sent {
		one.command.sent = true
		next.Command = one.command.command
	}
	return next, nil
}

// take notes what a mirror reports. It returns nil if that was its end.
func (s *services) take(r *apiv1.ReportMirrorRequest, waiting, refused []mirror.Planned, good lastGood) (*service, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	m := r.GetMirror()
	if r.GetEnded() {
		delete(s.list, r.GetId())
		s.forget(m.GetDir())
		return nil, nil //nolint:nilnil // there is nothing to ask
	}
	one := s.list[r.GetId()]
	if one == nil {
		if len(s.list) >= maxServices && !s.forgetOldest() {
			return nil, &api.Error{Code: api.CodePrecondition, Message: "too many mirrors report already"}
		}
		one = &service{questions: map[string]*apiv1.MirrorQuestion{}, answers: map[string]mirrorAnswer{}, wake: make(chan struct{}, 1)}
		s.list[r.GetId()] = one
	}
	settings := waveSettingsOf(r)
	if !reflect.DeepEqual(settings, one.Waves) {
		one.gate = s.waves.newGate(m.GetDir(), settings)
	}
	one.serviceInfo = serviceInfo{m.GetName(), m.GetPrefix(), m.GetMode(), m.GetRollouts(), r.GetInclude(), r.GetExclude(), r.GetUses(), settings}
	one.status, one.triggers, one.seen, one.gone, one.waiting = m, r.GetTriggers(), time.Now(), time.Time{}, slices.Concat(waiting, refused)
	one.good, one.lastTry = good, progress.LastTry{Result: progress.Result(min(r.GetTryResult(), math.MaxUint8)), Grounds: failureKindOf(r.GetGrounds())}
	if one.gate != nil {
		m.WavesMs = one.gate.duration().Milliseconds()
		one.gate.note(m, one.triggers, refused, one.lastTry)
	}
	s.forget(m.GetDir()) // it is back
	s.rename()
	maps.DeleteFunc(one.answers, func(_ string, a mirrorAnswer) bool { return one.seen.Sub(a.at) > reportKept })
	for _, a := range r.GetAnswers() {
		one.answers[a.GetPath()] = mirrorAnswer{a, one.seen}
	}
	if len(r.GetAnswers()) > 0 {
		close(s.answered)
		s.answered = make(chan struct{})
	}
	if o := one.command; r.GetResult() != nil && o != nil && o.command.GetId() == r.GetResult().GetId() { // else nobody waits for it any more
		one.command = nil
		o.done <- r.GetResult()
	}
	return one, nil
}

// waveSettingsOf returns the waves of a service; the zero value if it has none.
func waveSettingsOf(r *apiv1.ReportMirrorRequest) waveSettings {
	if len(r.GetWaves()) == 0 {
		return waveSettings{}
	}
	s := waveSettings{Steps: r.GetWaves(), Hold: time.Duration(r.GetHoldMs()) * time.Millisecond, Tests: r.GetTests(), ShareOutput: r.GetShareOutput()}
	if s.Tests == 0 { // an earlier release names only its triggers
		s.Tests = kindOf(r.GetMirror().GetMode())
		if len(r.GetTriggers()) > 0 {
			s.Tests |= testsCommand
		}
	}
	return s
}

// decide says whether the change that waits in a service may go live; nil if none does. See waveGate.decide for looked.
func (s *services) decide(one *service, waiting []mirror.Planned) (turn *apiv1.MirrorTurn, looked <-chan struct{}) {
	s.mu.Lock()
	gate := one.gate
	s.mu.Unlock()
	if gate == nil {
		return nil, nil
	}
	d, looked := gate.decide(waiting)
	if len(waiting) == 0 {
		return nil, nil
	}
	return &apiv1.MirrorTurn{Take: d.Take, Held: d.Held, Why: d.Why}, looked
}

func waitingOf(list []*apiv1.WaitingValue) (waiting []mirror.Planned, err error) {
	for _, w := range list {
		v, _, err := record.ParseVersion(w.GetVersion()) // of the delete, if it is empty
		had, _, err2 := record.ParseVersion(w.GetHad())
		if record.CheckPath(w.GetPath()) != nil || err != nil && w.GetVersion() != "" || err2 != nil && w.GetHad() != "" {
			return nil, &api.Error{Code: api.CodeBadRequest, Message: "a value that waits has no valid path or version"}
		}
		waiting = append(waiting, mirror.Planned{Path: w.GetPath(), Version: v, Had: had})
	}
	return waiting, nil
}
