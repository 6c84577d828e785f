package mirrors

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
)

const (
	answerWait   = 250 * time.Millisecond
	maxQuestions = 10_000 // for one service
	// followerReturns is how long the follower of the services of groups may be away before that is a fault. After a crash or reboot it
	// tries its file again, so `services apply --wait` has no answer yet.
	followerReturns = 30 * time.Second
	// startGrace is how long a wait expects the services that have not reported since the agent's start. At a boot they start after it,
	// and after its restart they have to connect again. It also covers the time for which the agent outlasts them at a shutdown.
	startGrace = 30 * time.Second
)

// mirrorAnswer is what a service has said about a version of a path, and when.
type mirrorAnswer struct {
	file    fileState
	version string
	at      time.Time
}

// takes reports whether the files of the service show a path.
func (one *service) takes(path string) bool { return one.selection()(path) }

// mayShow reports whether the service has to be asked about a path. A template in the store may lie outside its prefix.
func (one *service) mayShow(path string) bool {
	return record.Covers(one.Prefix, path) || record.AnyCovers(one.Uses, path)
}

// hasAnswered reports whether the service has said how far it is with a version, or that it has no file for the path.
func (one *service) hasAnswered(p progress.PathVersion) bool {
	a, answered := one.answers[p.Path]
	return answered && (a.version == p.Version.String() || !a.file.mirrored)
}

// file returns what is known of the service and a version. Until it has answered, the file counts as missing.
func (one *service) file(p progress.PathVersion) fileState {
	switch {
	case !one.gone.IsZero() && one.takes(p.Path):
		return notFollowing(one.status.GetLastError())
	case !one.gone.IsZero(), !one.mayShow(p.Path):
		return fileState{}
	case one.hasAnswered(p):
		return one.answers[p.Path].file
	}
	return fileState{mirrored: true, Missing: true}
}

// files returns file of all services, for a wait or a rollout. One that is about to come is not there yet, and has no fault.
//
// Two kinds of service may turn out to have no such file: one that may still report, and one that is slow to answer about a path outside
// its last report. They count only if isAwaited says so.
func (s *services) files(p progress.PathVersion, isAwaited func() bool) (all []namedFile) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.list {
		f := one.file(p)
		if f.mirrored && !one.hasAnswered(p) && !one.takes(p.Path) && !isAwaited() {
			f = fileState{}
		}
		behind := !f.mirrored || !one.gone.IsZero() // it notices a new group only some seconds after the agent
		followerComes := behind && one.followsGroups() && s.isOfOwnGroup(p.Path)
		if followerComes || (f.mirrored && one.mayStillReport() && isAwaited()) {
			f = fileState{mirrored: true, Missing: true}
		}
		mode := one.status.GetMode()
		all = append(all, namedFile{
			fileState: f, name: one.shownAs, scope: one.scope(), rollouts: one.Rollouts, gate: one.gate.snapshot(),
			rendered: mode == api.ModeTemplate, publishes: mode == string(mirror.ModePush),
			presumed: one.Mode == api.ModeTemplate && !record.AnyCovers(one.Uses, p.Path),
		})
	}
	return all
}

// mayStillReport reports whether the service does not run, but is expected back: after a restart of its host or agent, or from a trial.
func (one *service) mayStillReport() bool {
	return (one.returns && time.Since(one.gone) < startGrace) || one.isStoppedForTrial()
}

// followsGroups reports whether the service is the follower of the services of groups, and runs or is about to.
func (one *service) followsGroups() bool {
	expected := one.gone.IsZero() || time.Since(one.gone) < followerReturns
	return one.Prefix == api.ServicesPrefix && one.Name == api.FollowerName && expected
}

// isOfOwnGroup reports whether a path has the services of a group that this host is in.
func (s *services) isOfOwnGroup(path string) bool {
	group, below := strings.CutPrefix(path, api.ServicesPrefix+"/")
	rights := s.waves.Store.Policy()
	if !below || rights == nil {
		return false
	}
	self := rights.Alias(s.waves.Store.Self())
	return slices.ContainsFunc(rights.File().Groups, func(g acl.Group) bool { return g.Name == group && slices.Contains(g.Members, self) })
}

// questionsNow returns the questions that the service has not got yet, and forgets them. The newest version is first: if its change
// passes while the service answers, the older ones do not seem to have failed in spite of it.
func (one *service) questionsNow() []*apiv1.MirrorQuestion {
	defer clear(one.questions)
	return slices.SortedFunc(maps.Values(one.questions), func(a, b *apiv1.MirrorQuestion) int {
		return strings.Compare(b.GetVersion(), a.GetVersion())
	})
}

// ask has the mirrors say how far they are with versions of paths, and returns when they have. A mirror that is slower has
// answered when it is asked again.
func (s *services) ask(list []progress.PathVersion, awaited bool) {
	since, asked := time.Now(), false
	deleted := sync.OnceValue(func() map[string]bool { return deletesOf(s.waves.Store, list) })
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
