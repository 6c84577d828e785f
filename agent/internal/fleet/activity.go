package fleet

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/progress"
)

// The progress of a host decides a wait, but says little to a person. So a host is asked once more, when the result stands: why it waits,
// what its mirrors do, and what a failed command printed. A host that does not answer only lacks this explanation.

// maxExplained is how many hosts are asked at the end of a wait. Each that waits for its wave names the same canary.
const maxExplained = 64

// askActivity explains the end of a wait for mirrors: a failure by the hosts that are not there, and a success by whether they reload.
func (q *Querier) askActivity(ctx context.Context, hosts []*hostProgress, stage progress.Stage, done bool) {
	if stage == progress.StageStored || (done && stage == progress.StageMirrored) {
		return
	}
	about := func(h *hostProgress) []progress.PathVersion {
		switch {
		case !done:
			return h.mirroredUpTo(stage - 1)
		case h.counts(stage):
			return h.mirroredUpTo(stage)
		}
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(hosts), func(h *hostProgress) bool { return len(about(h)) == 0 })
	if done && len(asked) > maxExplained { // the answers of a part would give a wrong count
		return
	}
	slices.SortStableFunc(asked, func(a, b *hostProgress) int { return cmp.Compare(b.interest(), a.interest()) })
	q.askAbout(ctx, asked[:min(len(asked), maxExplained)], timeForLastLook(ctx), about)
}

// interest is higher for a host whose answer explains more. Only one that has failed by itself has the output of a command.
func (h *hostProgress) interest() int {
	switch {
	case strings.Contains(h.last.Fault, progress.HeldBack):
		return 0
	case h.last.Fault == "":
		return 1
	}
	return 2
}

// askWhyWaiting asks the hosts that are not done with a version that they have stored, without a fault.
func (q *Querier) askWhyWaiting(ctx context.Context, hosts []*hostProgress) {
	ctx = context.WithoutCancel(ctx) // a host that is off has used up the timeout
	q.askAbout(ctx, hosts, lastAnswer, func(h *hostProgress) []progress.PathVersion {
		if h.last.Fault != "" {
			return nil
		}
		lacking := h.mirroredUpTo(progress.StageMirrored)
		if h.removal.Path != "" {
			lacking = append(lacking, h.removal)
		}
		return lacking
	})
	for _, h := range hosts {
		if !h.activity.GetFailingHolder() { // a rollout has to know that
			h.activity = nil
		}
	}
}

// askAbout asks each host about the paths that about returns for it, if there are any.
func (q *Querier) askAbout(ctx context.Context, hosts []*hostProgress, atMost time.Duration, about func(*hostProgress) []progress.PathVersion) {
	ask := q.own.mirrorCalls().Activity
	if ask == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	var all sync.WaitGroup
	for _, h := range hosts {
		if paths := about(h); len(paths) > 0 {
			all.Go(func() { h.waiting, h.activity = ask(ctx, h.key, paths) })
		}
	}
	all.Wait()
}

// mirroredUpTo returns the versions that the host has stored and has a mirror for, and that have not passed a stage.
func (h *hostProgress) mirroredUpTo(stage progress.Stage) (found []progress.PathVersion) {
	for i, r := range h.last.Of {
		if r.Stage >= progress.StageStored && r.Stage <= stage && !r.Unmirrored {
			found = append(found, h.placed[i])
		}
	}
	return found
}

// explanation returns what a caller may know of the answer to askAbout. Its texts need the right to read all that they may name.
// A command can also print what is not in the store. So short of reading everything, only a caller that may deploy gets the output.
func (h *hostProgress) explanation(c *access.Caller, p *acl.Policy) (waiting string, activity *apiv1.MirrorActivity) {
	mayRead := c.Control || c.MayRead(p, cmp.Or(h.activity.GetScope(), "/"))
	waiting = h.waiting
	if waiting != "" && !mayRead {
		waiting = progress.WaitsForTurn
	}
	if h.activity == nil {
		return waiting, nil
	}
	activity = proto.CloneOf(h.activity)
	activity.Scope = ""
	deploys := slices.ContainsFunc(h.placed, func(v progress.PathVersion) bool { return c.MayWrite(p, v.Path) })
	maySee := c.Control || c.MayRead(p, "/") || mayRead && deploys
	if activity.GetOutput() != "" && !maySee {
		activity.Output, activity.OutputWithheld = "", true
	}
	return waiting, activity
}
