package fleet

import (
	"cmp"
	"context"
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

// askActivity explains the end of a wait for mirrors: a failure by the hosts that are not there, and a success by whether they reload.
func (q *Querier) askActivity(ctx context.Context, hosts []*hostProgress, stage progress.Stage, done bool) {
	if stage == progress.StageStored || (done && stage == progress.StageMirrored) {
		return
	}
	q.askAbout(ctx, hosts, timeForLastLook(ctx), func(h *hostProgress) []progress.PathVersion {
		switch {
		case !done:
			return h.mirroredUpTo(stage - 1)
		case h.counts(stage):
			return h.mirroredUpTo(stage)
		}
		return nil
	})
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
	if q.own.WhyWaiting == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	var all sync.WaitGroup
	for _, h := range hosts {
		if paths := about(h); len(paths) > 0 {
			all.Go(func() { h.waiting, h.activity = q.own.WhyWaiting(ctx, h.key, paths) })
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
	if activity.GetOutput() != "" && !mayRead {
		activity.Output, activity.OutputWithheld = "", true
	}
	return waiting, activity
}
