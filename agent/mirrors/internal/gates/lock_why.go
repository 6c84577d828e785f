package gates

import (
	"slices"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
)

// This file tells other hosts what the restart locks of this one have to do with a wait.

// Explain says why some paths wait in the mirrors of this host, and what these do with them. Restart locks also hold up the files of a
// rollout, so targets has the readable paths with those that their rollouts change.
func (h *Host) Explain(paths, targets []string, mayRead func(path string) bool) *apiv1.ActivityAnswer {
	mirrors := h.states()
	answer := explain(mirrors, paths, mayRead)
	for i := range mirrors {
		m := &mirrors[i]
		if m.Status.GetRestartLock()+m.Status.GetLockWait() == "" {
			continue
		}
		first := slices.IndexFunc(targets, func(path string) bool { return m.reads([]string{path}) })
		concerned := first >= 0
		lock := lockStateOf(&m.Mirror)
		if concerned && h.Locks.HoldsSinceFailure(lock.prefix, lock.anyLock) {
			answer.Activity.FailingHolder = true
		}
		if why := reasons.Of(m.Status.GetLockReason()).Narrow(mayRead); concerned && !why.IsZero() {
			answer.Reason, answer.Activity.Doing = reasons.Message(why), apiv1.MirrorActivity_DOING_UNSPECIFIED
			if answer.GetActivity().GetOutput() == "" { // the reason names no value
				answer.Activity.Scope = targets[first]
			}
		}
	}
	return answer
}

// anyWaitsForLock reports whether one of some mirrors waits for a restart lock.
func anyWaitsForLock(mirrors []gatedState) bool {
	return slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.Status.GetLockWait() != "" })
}
