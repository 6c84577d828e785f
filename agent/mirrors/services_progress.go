package mirrors

import (
	"cmp"
	"slices"
	"sync"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/internal/fleet"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/progress"
	"syncagent/sync/mirror"
)

const (
	answerWait   = 250 * time.Millisecond
	maxQuestions = 10_000 // for one service
)

type mirrorAnswer struct {
	*apiv1.MirrorAnswer
	at time.Time
}

// takes reports whether the files of the service show a path.
func (one *service) takes(path string) bool {
	if one.Mode == api.ModeTemplate {
		return slices.ContainsFunc(one.Uses, func(used string) bool { return record.Covers(used, path) })
	}
	f, err := mirror.NewFilter(one.Include, one.Exclude, one.Prefix, one.status.GetDir())
	return record.Covers(one.Prefix, path) && (err != nil || f.Takes(record.Relative(one.Prefix, path)))
}

// mayShow reports whether the service has to be asked about a path. A template in the store may lie outside its prefix.
func (one *service) mayShow(path string) bool {
	return record.Covers(one.Prefix, path) || below(one.Uses, path)
}

// witnesses returns the services with waves, by their last answers about some versions.
func (s *services) witnesses(of []progress.PathVersion) (all []witness) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		if one.gate == nil {
			continue
		}
		w := witness{gate: one.gate, status: one.status, triggers: one.triggers, good: one.good, lastTry: one.lastTry}
		for _, p := range of {
			f, a := fileState{Progress: mirror.Progress{Missing: true}, mirrored: one.takes(p.Path)}, one.answers[p.Path]
			if one.gone.IsZero() && a.GetVersion() == p.Version.String() {
				f = fileState{one.progressOf(a.MirrorAnswer), a.GetTriggerFault(), !a.GetLeftOut()}
			}
			w.files = append(w.files, f)
		}
		all = append(all, w)
	}
	return all
}

// ask has the mirrors say how far they are with versions of paths, and returns when they have. A mirror that is slower has
// answered when it is asked again.
func (s *services) ask(list []progress.PathVersion, awaited bool) {
	since, asked := time.Now(), false
	deleted := sync.OnceValue(func() map[string]bool { return s.waves.deletes(list) })
	s.mu.Lock()
	for _, one := range s.list {
		for _, p := range list {
			if one.gone.IsZero() && one.mayShow(p.Path) && len(one.questions) < maxQuestions {
				one.questions[p.Path] = &apiv1.MirrorQuestion{Path: p.Path, Version: p.Version.String(), Awaited: awaited, Deleted: one.Mode == api.ModeTemplate && deleted()[p.Path]}
				asked = true
				pause.Wake(one.wake)
			}
		}
	}
	s.mu.Unlock()
	late := time.After(answerWait)
	for asked {
		s.mu.Lock()
		next, answered := s.answered, s.allAnswered(list, since)
		s.mu.Unlock()
		if answered {
			return
		}
		select {
		case <-next:
		case <-late:
			return
		}
	}
}

// allAnswered reports whether all mirrors have answered since then.
func (s *services) allAnswered(list []progress.PathVersion, since time.Time) bool {
	for _, one := range s.list {
		for _, p := range list {
			if one.gone.IsZero() && one.mayShow(p.Path) && one.answers[p.Path].at.Before(since) {
				return false
			}
		}
	}
	return true
}

// progress returns how far the last one of the mirrors is, by their last answers.
func (s *services) progress(q question) (all fleet.MirrorProgress) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		a, name, at := one.answers[q.Path], one.status.GetName(), fleet.MirrorProgress{Mirrored: true}
		holds := one.mayShow(q.Path) && !a.GetLeftOut()
		if !one.gone.IsZero() {
			holds = one.takes(q.Path)
			at.Fault = "mirror " + name + ": " + one.status.GetLastError()
		} else if a.MirrorAnswer != nil && a.GetVersion() == q.Version.String() {
			p, failed := q.withoutRemoval(one.progressOf(a.MirrorAnswer), mirror.State(one.status.GetState())), a.GetTriggerFault()
			if why := one.notRun(); why != "" {
				p.Unchecked, failed = false, cmp.Or(failed, why)
			}
			at = withDetail(stageOf(name, p, failed, q), scopeOf(one.Mode, one.Prefix))
		}
		if holds && (!q.rollouts || one.Rollouts) {
			all = slowest(all, at)
		}
	}
	return all
}

func (one *service) progressOf(a *apiv1.MirrorAnswer) mirror.Progress {
	version := func(text string) record.Version {
		v, _, _ := record.ParseVersion(text) // empty is none
		return v
	}
	return mirror.Progress{
		Version: version(a.GetFileVersion()), Missing: a.GetMissing(), Trial: a.GetTrial(), Due: a.GetDue(), Fault: a.GetFault(), FaultOf: version(a.GetFaultVersion()),
		Unchecked: one.status.GetUnchecked() != "",
	}
}
