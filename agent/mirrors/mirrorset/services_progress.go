package mirrorset

import (
	"maps"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/record"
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
	file    state.File
	version string
	at      time.Time
}

// selection returns a test for the paths that the files of the service show now.
func (one *service) selection() func(path string) bool {
	if one.Mode == api.ModeTemplate {
		return state.Below(one.Uses)
	}
	prefix := one.Prefix
	f, err := mirror.NewFilter(one.Include, one.Exclude, prefix, one.Dir)
	return func(path string) bool {
		return record.Covers(prefix, path) && (err != nil || f.Takes(record.Relative(prefix, path)))
	}
}

// singleValue returns the path of the only value that the service mirrors; empty: it may have others. The mirror of a single file reports
// the prefix above its value, and includes one name. It must not answer for the other values there.
func (s *serviceInfo) singleValue() string { return state.OnlyValue(s.Mode, s.Prefix, s.Include) }

// takes reports whether the files of the service show a path.
func (one *service) takes(path string) bool { return one.selection()(path) }

// mayShow reports whether the service has to be asked about a path. A template in the store may lie outside its prefix, and a service
// reports that path only with its first text.
func (one *service) mayShow(path string) bool {
	hasNoText := one.Mode == api.ModeTemplate && len(one.Uses) == 0
	return hasNoText || record.Covers(one.Prefix, path) || record.AnyCovers(one.Uses, path)
}

// hasAnswered reports whether the service has said how far it is with a version, or that it has no file for the path.
func (one *service) hasAnswered(p progress.PathVersion) bool {
	a, answered := one.answers[p.Path]
	return answered && (a.version == p.Version.String() || !a.file.Mirrored)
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

// questionsNow returns the questions that the service has not got yet, and forgets them. The newest version is first: if its change
// passes while the service answers, the older ones do not seem to have failed in spite of it.
func (one *service) questionsNow() []*apiv1.MirrorQuestion {
	defer clear(one.questions)
	return slices.SortedFunc(maps.Values(one.questions), func(a, b *apiv1.MirrorQuestion) int {
		return strings.Compare(b.GetVersion(), a.GetVersion())
	})
}

// awaitAnswers returns when all services have answered about some versions since a time, or after answerWait.
func (s *services) awaitAnswers(list []progress.PathVersion, since time.Time) {
	late := time.After(answerWait)
	for {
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
