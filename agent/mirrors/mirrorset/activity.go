package mirrorset

import (
	"context"
	"slices"

	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// AskActivity implements fleet.Mirrors. It returns nothing if the host does not answer before ctx ends.
func (s *Set) AskActivity(ctx context.Context, host record.PublicKey, of []progress.PathVersion) (holdup.Reason, *apiv1.MirrorActivity) {
	q := &apiv1.ActivityQuestion{}
	for _, p := range of[:min(len(of), state.MaxPaths)] {
		q.Paths = append(q.Paths, p.Path)
	}
	if host == s.o.Store.Self() {
		a := s.explain(q.GetPaths(), func(string) bool { return true })
		return reasons.Of(a.GetReason()), a.GetActivity()
	}
	answer, _ := s.o.Ask(ctx, host, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Activity{Activity: q}}) // its progress has the error
	a := answer.GetActivity()
	if activity := a.GetActivity(); activity != nil {
		activity.Output = state.OneLine(activity.GetOutput())
	}
	return shortReason(a), a.GetActivity()
}

// AnswerActivity implements hostquestion.Mirrors.
func (s *Set) AnswerActivity(asker record.PublicKey, q *apiv1.ActivityQuestion) *apiv1.ActivityAnswer {
	if len(q.GetPaths()) > state.MaxPaths {
		return nil
	}
	answer := s.explain(q.GetPaths(), s.waves.ReadableForAsker(asker))
	answer.Reason = reasons.Message(shortReason(answer))
	answer.Activity.Doing = max(answer.GetActivity().GetDoing(), s.doingForWriter(asker, q.GetPaths()))
	return answer
}

// doingForWriter says what the mirrors do with the paths that a host may write but not read. Its wait lasts as long as they are busy.
func (s *Set) doingForWriter(asker record.PublicKey, paths []string) apiv1.MirrorActivity_Doing {
	rights := s.o.Store.Policy()
	onlyWrites := func(path string) bool { return rights.MayWritePath(asker, path) && !rights.MayReadPath(asker, path) }
	invalid := func(path string) bool { return record.CheckPath(path) != nil }
	paths = slices.DeleteFunc(slices.Clone(paths), func(path string) bool { return rights == nil || invalid(path) || !onlyWrites(path) })
	if len(paths) == 0 {
		return apiv1.MirrorActivity_DOING_UNSPECIFIED
	}
	return s.explain(paths, s.waves.ReadableForAsker(s.o.Store.Self())).GetActivity().GetDoing()
}

// maxLockText is the limit of each text about a restart lock between hosts, in bytes. It has room for the commands that the text names.
const maxLockText = 1000

// shortReason returns the reason of an answer with each of its texts as one valid line within that limit.
func shortReason(a *apiv1.ActivityAnswer) holdup.Reason {
	return reasons.Of(a.GetReason()).Cleaned(func(text string) string { return state.LineOf(text, maxLockText) })
}

// explain says what the mirrors do with some paths, to an asker that may read only certain ones.
func (s *Set) explain(paths []string, mayRead func(path string) bool) *apiv1.ActivityAnswer {
	var asked []progress.PathVersion
	for _, path := range paths {
		if record.CheckPath(path) == nil && mayRead(path) {
			asked = append(asked, progress.PathVersion{Path: path})
		}
	}
	var targets []string
	for _, target := range s.targetsOf(asked) {
		if mayRead(target.Path) {
			targets = append(targets, target.Path)
		}
	}
	answer := s.waves.Explain(paths, targets, mayRead)
	answer.Activity.Limited = s.limited(paths, mayRead)
	return answer
}
