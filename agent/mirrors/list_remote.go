package mirrors

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"google.golang.org/protobuf/proto"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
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
	return slices.SortedFunc(maps.Values(s.list), func(a, b *service) int {
		return cmp.Or(cmp.Compare(a.Dir, b.Dir), cmp.Compare(a.Journal, b.Journal))
	})
}

func (r remote) Outline() outline {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.one.outline()
}

func (r remote) Gate() *waveGate {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	return r.one.gate
}

func (one *service) outline() outline {
	return outline{
		name: one.shownAs, dir: one.Dir, key: one.memoryName(), journal: one.Journal, mode: one.Mode, prefix: one.Prefix,
		value: one.singleValue(), uses: one.Uses, lock: one.Lock, rollouts: one.Rollouts, paused: one.last.word() == statePaused,
		service: true, end: one.End, expected: one.mayStillReport(), removed: one.removed, followsGroups: one.followsGroups(),
	}
}

func (r remote) State() state { return r.FullState().state }

func (r remote) FullState() fullState {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	one, now := r.one, r.one.last
	now.key, now.value, now.uses = one.memoryName(), one.singleValue(), one.Uses
	now.include, now.exclude = one.Include, one.Exclude
	now.expected, now.stoppedForTrial = one.mayStillReport(), one.isStoppedForTrial()
	now.status = proto.CloneOf(now.status)
	now.gone = one.gone
	one.gate.describe(&now.state)
	now.status.Name, now.status.Service = one.shownAs, ""
	if one.shownAs != one.Dir {
		now.status.Service = one.shownAs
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
	return o.reads(), true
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
func (r remote) File(p progress.PathVersion, _ bool) fileState {
	r.all.mu.Lock()
	defer r.all.mu.Unlock()
	switch one := r.one; {
	case !one.gone.IsZero() && one.takes(p.Path):
		return notFollowing(serviceStopped)
	case !one.gone.IsZero(), !one.mayShow(p.Path):
		return fileState{}
	case one.hasAnswered(p):
		return one.answers[p.Path].file
	}
	return fileState{mirrored: true, Missing: true, unanswered: true}
}

var errServiceDown = api.Errorf(api.CodePrecondition, "its service does not run")

func (r remote) Do(ctx context.Context, c *apiv1.MirrorCommand) (*apiv1.MirrorResult, error) {
	switch o := r.Outline(); {
	case o.isGone():
		return nil, errServiceDown
	case c.GetCopies() != nil:
		return r.one.copiesSlot.do(ctx, c)
	}
	return r.one.slot.do(ctx, c)
}
