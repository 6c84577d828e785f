package mirrorset

import (
	"context"
	"maps"
	"reflect"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/spec"
)

// report takes what a mirror says, and returns what to ask it.
func (s *services) report(ctx context.Context, r *apiv1.ReportMirrorRequest) (*apiv1.ReportMirrorResponse, error) {
	m, hold := r.GetMirror(), time.Duration(r.GetHoldMs())*time.Millisecond
	prefix, err := record.CleanPrefix(m.GetPrefix())
	if err != nil || r.GetId() == "" || len(r.GetId()) > 64 || m.GetDir() == "" {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "want an ID, a prefix and a directory", Err: err}
	}
	if err := spec.CheckWaves(r.GetWaves(), hold, 0); err != nil {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: err.Error()}
	}
	if lock := m.GetRestartLock(); lock != "" && (record.CheckPath(lock) != nil || record.Reserved(lock)) {
		return nil, &api.Error{Code: api.CodeBadRequest, Message: "restart_lock: want a prefix"}
	}
	if r.GetRevision() == 0 && !r.GetEnded() && m.GetCause() != alarmcode.CauseEnded {
		// It has no verdicts, so it is not taken. It is not refused either, because such a service would then switch its waves off.
		pause.For(ctx, state.ReportHeld)
		waits := &apiv1.MirrorTurn{Why: "its service is too old for the agent: upgrade and restart it"}
		return &apiv1.ReportMirrorResponse{Revision: state.ReportRevision, Turn: waits, TurnAside: waits}, nil
	}
	m.Prefix = prefix
	if !serviceName().MatchString(m.GetName()) { // it only names the service in the status
		m.Name = ""
	}
	one, lacks, err := s.take(r)
	if one == nil {
		return &apiv1.ReportMirrorResponse{}, err
	}
	s.lookForFiles(one, r)
	if m.GetCause() == alarmcode.CauseHostStops {
		s.mu.Lock()
		defer s.mu.Unlock()
		one.returns = true
		s.ended(r.GetId())
		s.save()
		return &apiv1.ReportMirrorResponse{Revision: state.ReportRevision}, nil
	}
	s.mu.Lock()
	gate := one.gate
	s.mu.Unlock()
	round := gate.NewRound(lacks)
	if !round.Hold(ctx, one.wake, state.ReportHeld) { // the mirror has ended
		s.mu.Lock()
		defer s.mu.Unlock()
		s.ended(r.GetId())
		return nil, ctx.Err()
	}
	answer := round.Ruling().Message(lacks)
	s.mu.Lock()
	defer s.mu.Unlock()
	answer.Questions, answer.Command, answer.HostNames = one.questionsNow(), one.slot.next(), s.hostNames()
	if answer.GetCommand() == nil {
		answer.Command = one.copiesSlot.next()
	}
	return answer, nil
}

// take notes what a mirror reports, and returns what waits in it. The service is nil if that was its end.
func (s *services) take(r *apiv1.ReportMirrorRequest) (_ *service, lacks state.Changes, _ error) {
	now, err := state.OfReport(r, time.Now())
	if err != nil {
		return nil, lacks, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.noteHeld(r)
	one, known := s.list[r.GetId()]
	if !known {
		one = &service{questions: map[string]*apiv1.MirrorQuestion{}, answers: map[string]mirrorAnswer{}, wake: make(chan struct{}, 1)}
		one.slot = &commandSlot{wake: one.wake}
		one.copiesSlot = &commandSlot{wake: one.wake, count: 1 << 32} // so that the IDs of the two differ
	}
	before, wasRemoved := one.serviceInfo, one.removed
	defer func() {
		sameSettings := known && !r.GetEnded() && !wasRemoved && !one.removed && reflect.DeepEqual(before, one.serviceInfo)
		if !sameSettings || s.file.Unsaved() {
			s.save()
		}
	}()
	// After a refused report a service sends one without its identity.
	if id := identityOf(r); id != one.identity && (id.Journal != "" || one.Journal == "") {
		s.identify(one, id)
	}
	if r.GetEnded() {
		delete(s.list, r.GetId())
		if !known && one.bare { // the command that removes a unit names only the directory
			s.markRemoved(one.Dir)
		}
		return nil, lacks, nil
	}
	if !known && len(s.list) >= maxServices && !s.forgetOldest() {
		return nil, lacks, &api.Error{Code: api.CodePrecondition, Message: "too many mirrors report already"}
	}
	s.list[r.GetId()] = one
	s.update(one, r, now)
	s.countRuns(one, !known)
	s.takeAnswers(one, r)
	one.slot.finish(r.GetResult())
	one.copiesSlot.finish(r.GetResult())
	return one, now.Changes, nil
}

// update replaces the settings and the state of a service. The caller holds mu.
func (s *services) update(one *service, r *apiv1.ReportMirrorRequest, now state.Full) {
	m, settings := r.GetMirror(), waveSettingsOf(r)
	if !reflect.DeepEqual(settings, one.Waves) || one.gate != nil && one.gate.Name() != one.memoryName() {
		one.gate = s.waves.NewGate(one.memoryName(), settings)
	}
	one.Prefix, one.Mode, one.Rollouts, one.Waves = m.GetPrefix(), m.GetMode(), m.GetRollouts(), settings
	one.Include, one.Exclude, one.Uses = r.GetInclude(), r.GetExclude(), r.GetUses()
	one.Lock = m.GetRestartLock()
	now.Value = one.singleValue()
	one.last, one.gone, one.seen = now, time.Time{}, time.Now()
	one.End, one.returns = state.StopPoint{}, false
	s.seen(one.memoryName(), m)
	one.removed = one.reportsHeld() // nobody expects it back
	if one.reportsHeld() {
		// An earlier process may have died between two reports, and would make the name ambiguous.
		maps.DeleteFunc(s.list, func(_ string, other *service) bool {
			return other != one && other.reportsHeld() && other.Dir == one.Dir
		})
	}
	if one.gate != nil { // with mu locked, so that no answer to another host has this state without what follows from it
		one.gate.Note(&now)
	}
}

// takeAnswers notes the answers in a report, and forgets old ones. The caller holds mu.
func (s *services) takeAnswers(one *service, r *apiv1.ReportMirrorRequest) {
	maps.DeleteFunc(one.answers, func(_ string, a mirrorAnswer) bool { return one.seen.Sub(a.at) > reportKept })
	if len(r.GetAnswers()) == 0 {
		return
	}
	for _, a := range r.GetAnswers() {
		one.answers[a.GetPath()] = mirrorAnswer{state.FileOf(a, &one.last.Mirror, one.seen), a.GetVersion(), one.seen}
	}
	close(s.answered)
	s.answered = make(chan struct{})
}

// waveSettingsOf returns the waves of a service; the zero value if it has none.
func waveSettingsOf(r *apiv1.ReportMirrorRequest) state.WaveSettings {
	if len(r.GetWaves()) == 0 {
		return state.WaveSettings{}
	}
	s := state.WaveSettings{Steps: r.GetWaves(), Hold: time.Duration(r.GetHoldMs()) * time.Millisecond, Tests: r.GetTests(), ShareOutput: r.GetShareOutput()}
	s.LockOnly = r.GetState().GetLockOnly()
	return s
}
