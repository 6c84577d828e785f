package mirrorset

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"
)

// remote lists a service. It answers from the last report, and passes questions and commands on with the answer to that report.
type remote struct {
	all *services // its mu guards one
	one *service
}

// listed returns all services, ordered by directory.
func (s *services) listed() (all []listed) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.inOrder() {
		all = append(all, remote{s, one})
	}
	return all
}

// inOrder returns the services by directory. The caller holds mu.
func (s *services) inOrder() []*service {
	return slices.SortedFunc(maps.Values(s.list), byDirectory)
}

func byDirectory(a, b *service) int {
	return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Journal, b.Journal))
}

func (r remote) Outline() state.Outline {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.one.outline()
}

func (r remote) Gate() *gates.Gate {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.one.gate
}

func (one *service) outline() state.Outline {
	return state.Outline{
		Name: one.shownAs, Dir: one.Dir, Key: one.memoryName(), Journal: one.Journal, Mode: one.Mode, Prefix: one.Prefix,
		Value: one.singleValue(), Uses: one.Uses, Lock: one.Lock, Rollouts: one.Rollouts, Paused: one.last.Word() == state.Paused,
		Service: true, End: one.End, Expected: one.mayStillReport(), Removed: one.removed, FollowsGroups: one.followsGroups(),
	}
}

func (r remote) State() state.Mirror { return r.FullState().Mirror }

func (r remote) FullState() state.Full {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	one, now := r.one, r.one.last
	now.Key, now.Value, now.Uses = one.memoryName(), one.singleValue(), one.Uses
	now.Include, now.Exclude = one.Include, one.Exclude
	now.Expected, now.StoppedForTrial = one.mayStillReport(), one.isStoppedForTrial()
	now.Status = proto.CloneOf(now.Status)
	now.Gone = one.gone
	one.gate.Describe(&now.Mirror)
	now.Status.Name, now.Status.Service = one.shownAs, ""
	if one.shownAs != one.Dir {
		now.Status.Service = one.shownAs
	}
	return now
}

func (r remote) Selection() func(path string) bool {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.one.selection()
}

func (r remote) MayHave() (prefixes []string, ask bool) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	if r.one.reportsHeld() && r.all.held.byDir != nil { // that list says more
		return nil, false
	}
	o := r.one.outline()
	return o.Reads(), true
}

func (r remote) Ask(q filesQuestion) {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	one := r.one
	for _, p := range q.of {
		if one.gone.IsZero() && one.mayShow(p.Path) && len(one.questions) < maxQuestions {
			deleted := one.Mode == api.ModeTemplate && q.deleted()[p.Path]
			one.questions[p.Path] = &apiv1.MirrorQuestion{Path: p.Path, Version: p.Version.String(), Awaited: q.awaited, Deleted: deleted}
			pause.Wake(one.wake)
		}
	}
}

// File returns the last answer of the service. Until it has answered, the file counts as missing.
func (r remote) File(p progress.PathVersion, _ bool) state.File {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	switch one := r.one; {
	case !one.gone.IsZero() && one.takes(p.Path):
		return state.NotFollowing(serviceStopped)
	case !one.gone.IsZero(), !one.mayShow(p.Path):
		return state.File{}
	case one.hasAnswered(p):
		return one.answers[p.Path].file
	}
	return state.File{Mirrored: true, Missing: true, Unanswered: true}
}

var errServiceDown = api.Errorf(api.CodePrecondition, "its service does not run")

func (r remote) Do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	switch o := r.Outline(); {
	case o.IsGone():
		return nil, errServiceDown
	case c.GetCopies() != nil:
		return r.one.copiesSlot.do(ctx, c)
	}
	return r.one.slot.do(ctx, c)
}
