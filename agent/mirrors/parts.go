package mirrors

import (
	"context"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/sync/trigger"
)

// partsTimeout is how long the agent may take to answer askParts.
const partsTimeout = 3 * time.Second

// askParts implements trigger.Options.AskParts. A mirror that gets no answer has nothing to wait for: it may run once, or without an
// agent on its host, or that agent may be too old for the question.
func (one *Mirror) askParts(ctx context.Context, paths []string, began time.Time) trigger.Parts {
	if one.prepare == nil {
		return trigger.Parts{}
	}
	if one.template != nil { // the paths are those of its file
		good, _ := one.Text().LastGood() // without one, all values count
		values := one.template.SinceGood(good)
		state.SortNewestFirst(values)
		paths = state.PlannedPaths(values)
	}
	q := &apiv1.PartsQuestion{Journal: one.Snapshot().Identity.Journal, Paths: paths[:min(len(paths), state.MaxPaths)], BeganMs: began.UnixMilli()}
	ctx, cancel := context.WithTimeout(ctx, partsTimeout)
	defer cancel()
	answer, _ := one.prepare(ctx, &apiv1.ReportMirrorRequest{Prepare: &apiv1.MirrorPreparation{Parts: q}})
	parts := answer.GetParts()
	return trigger.Parts{Placed: int(parts.GetPlaced()), Arrived: parts.GetArrived(), Pending: parts.GetPending()}
}
