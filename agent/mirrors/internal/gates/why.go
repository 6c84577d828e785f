package gates

import (
	"cmp"
	"slices"

	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

// explain answers AskActivity. The reason and the output come from the first mirror that has one.
//
// This is the only way in which the output of a command leaves its host. It goes to the agent of a caller, which keeps nothing of it.
// The answers of the waves must not have it: a waiting host logs and stores its reason, and shows it to the readers of its own mirror.
func explain(mirrors []gatedState, paths []string, mayRead func(path string) bool) *apiv1.ActivityAnswer {
	paths = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !mayRead(path) })
	activity := &apiv1.MirrorActivity{}
	answer := &apiv1.ActivityAnswer{Activity: activity}
	quotes := func(scope string) { // the texts may now name any value there
		if activity.GetScope() == "" && mayRead(scope) {
			activity.Scope = scope
		} else if activity.GetScope() != scope {
			activity.Scope = "/"
		}
	}
	for i := range mirrors {
		m := &mirrors[i]
		reason := m.reason(paths, mayRead)
		if !reason.IsZero() && answer.GetReason() == nil {
			answer.Reason = reasons.Message(reason)
			quotes(m.Scope())
		}
		if !m.reads(paths) || m.Status.GetMode() == string(mirror.ModePush) {
			continue
		}
		own := pathsBelow(paths, m.Status.GetPrefix())
		if slices.ContainsFunc(m.Commands, func(prefix string) bool { return len(pathsBelow(own, prefix)) > 0 }) {
			activity.Reloads = true
		}
		if reason.IsZero() || m.awaitsRollout() {
			activity.Doing = cmp.Or(activity.GetDoing(), m.doingAmong(mirrors))
		}
		if m.gate == nil || !m.hasRefused() {
			continue
		}
		output, scope := m.shared()
		switch {
		case scope == "" || !mayRead(scope):
			activity.OutputWithheld = true
		case activity.GetOutput() == "":
			activity.Output = output
			quotes(scope)
		}
	}
	return answer
}

// shared returns the output that other hosts may see if they may read scope, which is empty if none may. The mirror has a gate.
func (s *gatedState) shared() (output, scope string) {
	if s.gate.ShareOutput {
		return s.output(), s.Scope()
	}
	return s.SharedOutput, s.SharedScope
}

// output returns the end of what the command printed that failed.
func (s *gatedState) output() string {
	text := s.Status.GetLastOutput()
	if i := slices.IndexFunc(s.Triggers, func(t *apiv1.Trigger) bool { return t.GetLastExit() != 0 }); i >= 0 {
		text = s.Triggers[i].GetLastOutput()
	}
	return state.EndOfOutput(text)
}

// reads reports whether one of some paths is below the prefix of the mirror, or is read by its template, which may lie elsewhere.
func (s *gatedState) reads(paths []string) bool {
	return slices.ContainsFunc(paths, func(p string) bool { return record.Covers(s.Status.GetPrefix(), p) || record.AnyCovers(s.Uses, p) })
}

// hasRefused reports whether a command of the mirror has refused a change, or values that it tried beside a change that is held.
func (s *gatedState) hasRefused() bool {
	besideHeld := s.Word() == mirror.StateHeld && s.Status.GetLastOutput() != "" // such a try leaves no verdict
	return s.Last.Result == progress.ResultRefused || s.FailsInPlace() || besideHeld
}

// pathsBelow returns the paths that are at or below a prefix.
func pathsBelow(paths []string, prefix string) []string {
	return slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return !record.Covers(prefix, path) })
}

// reason says why one of the paths waits at the gate, or for its service; zero: none does. It names other paths only to an asker
// that may read all of the mirror. It never quotes a command: the one that has stopped a change may belong to a template, or to a wider prefix.
func (s *gatedState) reason(paths []string, mayRead func(path string) bool) holdup.Reason {
	if s.StoppedForTrial && s.reads(paths) {
		return holdup.Reason{Kind: holdup.ServiceInTrial}
	}
	if s.Expected && s.reads(paths) {
		return holdup.Reason{Kind: holdup.ServiceAwaited}
	}
	if s.awaitsRollout() && s.reads(paths) {
		return holdup.Reason{Kind: holdup.WaitRollout}
	}
	if s.gate == nil || !s.Runs() {
		return holdup.Reason{}
	}
	for _, g := range []*gateState{s.gate, s.gate.aside} {
		if !slices.ContainsFunc(paths, func(p string) bool { return !g.queued[p].IsZero() }) {
			continue
		}
		why := cmp.Or(g.last.Why, holdup.Reason{Kind: holdup.WaitJustCome})
		if g.last.Held || !mayRead(s.Scope()) {
			return why.Brief()
		}
		return why
	}
	return holdup.Reason{}
}

// awaitsRollout reports whether the mirror holds a change back until a rollout ends. Nothing has failed then.
func (s *gatedState) awaitsRollout() bool {
	return reasons.Of(s.Status.GetReason()).Kind == holdup.WaitRollout
}

// doingAmong is doing for one of the mirrors of a host. The command of the follower is a trial of the others, which ends with their probes.
func (s *gatedState) doingAmong(mirrors []gatedState) apiv1.MirrorActivity_Doing {
	doing := s.doing()
	triesServices := s.Status.GetPrefix() == api.ServicesPrefix && doing == apiv1.MirrorActivity_DOING_RELOADING
	if triesServices && slices.ContainsFunc(mirrors, func(m gatedState) bool { return m.doing() == apiv1.MirrorActivity_DOING_PROBING }) {
		return apiv1.MirrorActivity_DOING_PROBING
	}
	return doing
}

// doing returns what the mirror is busy with.
func (s *gatedState) doing() apiv1.MirrorActivity_Doing {
	isOpen := func(v progress.Verdict) bool { return v.Result == progress.ResultOpen }
	switch {
	case !s.Runs():
	case s.Status.GetProbing():
		return apiv1.MirrorActivity_DOING_PROBING
	case slices.ContainsFunc(s.Unsettled, isOpen), slices.ContainsFunc(s.Triggers, (*apiv1.Trigger).GetPending):
		return apiv1.MirrorActivity_DOING_RELOADING
	case s.awaitsRollout(): // so that a wait without a timeout outlasts the rollout
		return apiv1.MirrorActivity_DOING_WRITING
	case s.Word() != mirror.StateSyncing:
	case s.gate != nil && !s.gate.last.Take: // the status would say that it waits until the end of its check
	case s.gate != nil && s.gate.Tests&state.TestsCheck != 0:
		return apiv1.MirrorActivity_DOING_CHECKING
	default:
		return apiv1.MirrorActivity_DOING_WRITING
	}
	return apiv1.MirrorActivity_DOING_UNSPECIFIED
}
