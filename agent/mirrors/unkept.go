package mirrors

import (
	"cmp"
	"context"
	"log/slog"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/sys/pause"
)

// unkeptInterval is the time between two looks for a refused change.
const unkeptInterval = 2 * time.Second

// leastHistory is the least store.history.
const leastHistory = 7 * 24 * time.Hour

// warnWhileUnkept logs the deadline of each refused change, until ctx ends. It is for a mirror that no agent knows.
func (one *Mirror) warnWhileUnkept(ctx context.Context) {
	warned := false
	for one.guarded && pause.ForBeat(ctx, unkeptInterval) {
		refused := one.refusedValues(one.Snapshot())
		if len(refused) > 0 && !warned {
			first := time.Now()
			for _, p := range refused {
				if written := state.WrittenAt(p.Version, first); written.Before(first) {
					first = written
				}
			}
			cmp.Or(one.log, slog.Default()).Warn("repair the stopped change in time: the agent keeps the last good files of this mirror only in its history",
				"until", api.UTC(first.Add(leastHistory)))
		}
		warned = len(refused) > 0
	}
}
