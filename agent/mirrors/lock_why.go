package mirrors

import (
	"slices"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// This file tells other hosts what the restart locks of this one have to do with a wait.

// maxLockText is the limit of each text in Mirror.lockWait between hosts, in bytes. It has room for the commands that the text names.
const maxLockText = 1000

// explain is the function of that name, with what restart locks have to do with the paths. They also hold up the files of a rollout.
func (s *Set) explain(paths []string, mayRead func(path string) bool) *apiv1.ActivityAnswer {
	mirrors := s.states()
	answer := explain(mirrors, paths, mayRead)
	for i := range mirrors {
		m := &mirrors[i]
		if m.status.GetRestartLock()+m.status.GetLockWait() == "" {
			continue
		}
		path, concerned := s.firstBelow(slices.Concat(m.uses, []string{m.status.GetPrefix()}), paths, mayRead)
		lock := m.lockState()
		if concerned && s.waves.locks.HoldsSinceFailure(lock.prefix, lock.anyLock) {
			answer.Activity.FailingHolder = true
		}
		if why := reasons.Of(m.status.GetLockReason()).Narrow(mayRead); concerned && !why.IsZero() {
			answer.Reason, answer.Activity.Doing = reasons.Message(why), apiv1.MirrorActivity_DOING_UNSPECIFIED
			if answer.GetActivity().GetOutput() == "" { // the reason names no value
				answer.Activity.Scope = path
			}
		}
	}
	return answer
}

// firstBelow returns the first readable path below some prefixes that is among some paths, or that their rollout changes.
func (s *Set) firstBelow(prefixes, paths []string, mayRead func(path string) bool) (path string, found bool) {
	var asked []progress.PathVersion
	for _, path := range paths {
		if record.CheckPath(path) == nil && mayRead(path) {
			asked = append(asked, progress.PathVersion{Path: path})
		}
	}
	for _, target := range s.targetsOf(asked) {
		if record.AnyCovers(prefixes, target.Path) && mayRead(target.Path) {
			return target.Path, true
		}
	}
	return "", false
}

// anyWaitsForLock reports whether one of some mirrors waits for a restart lock.
func anyWaitsForLock(mirrors []state) bool {
	return slices.ContainsFunc(mirrors, func(m state) bool { return m.status.GetLockWait() != "" })
}
