package fleet

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/progress"
	"syncagent/internal/sys/pause"
)

// The caller of a wait may just have repaired what has stopped other hosts. They hear of that only when the repair has passed, so for a
// moment they still answer that they are held back.

// How long such an answer may be outdated.
const (
	releaseTime = 2 * time.Second  // a service reports to its agent every second
	retryTime   = 10 * time.Second // the host with the repair may first try another part of the stopped write again
	heldPause   = releaseTime / 4  // between two questions
)

// followHeld follows the hosts again that another one has stopped. Each may repeat that answer for a time.
func (q *Querier) followHeld(ctx context.Context, hosts []*hostProgress, want progress.Stage, patience time.Duration, done func() bool) {
	if done() {
		return
	}
	end := time.Now().Add(patience)
	held := slices.DeleteFunc(slices.Clone(hosts), func(h *hostProgress) bool { return !h.last.Fault.Held })
	askAll(ctx, held, done, func(ctx context.Context, h *hostProgress) (progress.Progress, error) {
		last, err := h.last, h.err
		for last.Fault.Held && time.Now().Before(end) && pause.For(ctx, heldPause) {
			last, err = q.askWithinLimit(ctx, h, want)
		}
		return last, err
	})
}

// onlyStoppedByPassed reports whether some hosts are stuck, and each says that it was stopped by a host which has now reached the stage.
func (g *goal) onlyStoppedByPassed() (only bool) {
	passed := map[string]bool{}
	for _, h := range g.of {
		passed[h.name] = h.counts(g.stage)
	}
	for _, h := range g.of {
		if h.last.Fault.IsZero() {
			continue
		}
		if by := h.last.Fault.StoppedBy(); by == "" || !passed[by] {
			return false
		}
		only = true
	}
	return only
}
