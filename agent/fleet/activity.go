package fleet

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
)

// The progress of a host decides a wait, but says little to a person. So a host is asked once more, when the result stands: why it waits,
// what its mirrors do, and what a failed command printed. A host that does not answer only lacks this explanation.

// maxExplained is how many hosts are asked at the end of a wait. Each that waits for its wave names the same canary.
const maxExplained = 64

// askActivity explains the end of a wait for mirrors: a failure by the hosts that are not there, and a success by whether they reload,
// and whether their files have the stored modes.
func (q *Querier) askActivity(ctx context.Context, hosts []*hostProgress, stage progress.Stage, done bool) {
	if stage == progress.StageStored {
		return
	}
	about := func(h *hostProgress) []progress.PathVersion {
		switch {
		case !done:
			return h.mirroredUpTo(stage - 1)
		case h.counts(stage):
			return h.mirroredUpTo(progress.StageTriggered)
		}
		return nil
	}
	asked := slices.DeleteFunc(slices.Clone(hosts), func(h *hostProgress) bool { return len(about(h)) == 0 })
	slices.SortStableFunc(asked, func(a, b *hostProgress) int { return cmp.Compare(b.interest(), a.interest()) })
	q.askAbout(ctx, asked[:min(len(asked), maxExplained)], timeForLastLook(ctx), about)
}

// interest is higher for a host whose answer explains more.
func (h *hostProgress) interest() int {
	switch {
	case h.hasFailed():
		return 2
	case h.last.Fault.IsZero():
		return 1
	}
	return 0
}

// hasFailed reports whether the host has a fault of its own, and is not only held back. No other host has the output of its command.
func (h *hostProgress) hasFailed() bool {
	return !h.last.Fault.IsZero() && !h.last.Fault.Held
}

// askWhyWaiting asks the hosts that are not done with a version that they have stored: why they wait, or what their failed command printed.
func (q *Querier) askWhyWaiting(ctx context.Context, hosts []*hostProgress) {
	q.askAbout(ctx, hosts, lastAnswer, func(h *hostProgress) []progress.PathVersion {
		if !h.last.Fault.IsZero() && !h.hasFailed() {
			return nil
		}
		lacking := h.mirroredUpTo(progress.StageMirrored)
		if h.removal.Path != "" {
			lacking = append(lacking, h.removal)
		}
		return lacking
	})
	for _, h := range hosts {
		switch output := h.activity.GetOutput(); {
		case h.hasFailed() && output != "":
			h.waiting, h.activity = holdup.Reason{}, &apiv1.MirrorActivity{Output: output, Scope: h.activity.GetScope()}
		case h.hasFailed():
			h.waiting, h.activity = holdup.Reason{}, nil
		case h.activity.GetFailingHolder(): // a rollout has to know that
		default:
			h.activity = nil
		}
	}
}

// askAbout asks each host about the paths that about returns for it, if there are any. A host that has failed gets more time than usual if
// it is on a slow line or behind a relay.
func (q *Querier) askAbout(ctx context.Context, hosts []*hostProgress, usual time.Duration, about func(*hostProgress) []progress.PathVersion) {
	limitFor := func(h *hostProgress) (context.Context, context.CancelFunc) {
		if h.hasFailed() {
			return q.withPatience(ctx, h.key, usual)
		}
		return context.WithTimeout(ctx, usual)
	}
	var all sync.WaitGroup
	for _, h := range hosts {
		if paths := about(h); len(paths) > 0 {
			all.Go(func() {
				ctx, cancel := limitFor(h)
				defer cancel()
				h.waiting, h.activity = q.own.Mirrors.AskActivity(ctx, h.key, paths)
				if h.activity != nil && !h.hasFailed() { // it would be about another change
					h.activity.Output = ""
				}
			})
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
func (h *hostProgress) explanation(c *access.Caller, p *acl.Policy) (waiting holdup.Reason, activity *apiv1.MirrorActivity) {
	mayRead := c.Control || c.MayRead(p, cmp.Or(h.activity.GetScope(), "/"))
	waiting = h.waiting.Narrow(func(lock string) bool { return c.Control || c.MayRead(p, lock) })
	if !waiting.IsZero() && !mayRead {
		waiting = holdup.Reason{Kind: holdup.WaitOther, Withheld: true}
	}
	if h.activity == nil {
		return waiting, nil
	}
	activity = proto.CloneOf(h.activity)
	activity.Scope = ""
	activity.Limited = slices.DeleteFunc(activity.Limited, func(path string) bool {
		asked := slices.ContainsFunc(h.placed, func(v progress.PathVersion) bool { return v.Path == path })
		return !asked || !(c.Control || c.MayRead(p, path) || c.MayWrite(p, path))
	})
	deploys := slices.ContainsFunc(h.placed, func(v progress.PathVersion) bool { return c.MayWrite(p, v.Path) })
	maySee := c.Control || c.MayRead(p, "/") || mayRead && deploys
	if activity.GetOutput() != "" && !maySee {
		activity.Output, activity.OutputWithheld = "", true
	}
	return waiting, activity
}
