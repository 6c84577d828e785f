package fleet

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"syncagent/agent/alarm"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// recantTime is how long a member may take to drop the writes that this host has taken back.
const recantTime = 30 * time.Second

// ResetClock sets agent time back to the clock of this host, and withdraws the writes that then lie in the future. It returns when the
// members that answer have dropped them. The others do so at their next sync.
func (q *Querier) ResetClock(ctx context.Context, _ *connect.Request[apiv1.ResetClockRequest]) (*connect.Response[apiv1.ResetClockResponse], error) {
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	reset, err := q.values.Store.ResetClock(ctx)
	if err != nil {
		return nil, err
	}
	recanted, err := q.values.Store.RecantAhead(ctx, slices.ContainsFunc(q.own.Peers.Peers(), hasSameTime))
	if errors.Is(err, crdtstore.ErrClock) {
		return nil, api.Errorf(api.CodeClock, "the agent has the time of this host, but its writes from the future are only hidden, not withdrawn: %w", err).
			WithHint("compare `date -u` on the hosts, correct the clock that is wrong, and repeat the command while this host is connected")
	}
	if err != nil {
		return nil, err
	}
	if keepers := q.awaitDropped(ctx, recanted.Sample); len(keepers) > 0 {
		return nil, api.Errorf(api.CodeReplicas, "the writes from the future are withdrawn, but still kept by %s: %s", joined(keepers), strings.Join(recanted.Paths, ", ")).
			WithHint("they drop them at their next sync: see that it comes before %s, or else write the paths again after %s",
				recanted.From.UTC().Format(time.RFC3339), recanted.Until.Add(10*time.Minute).UTC().Format(time.RFC3339))
	}
	return connect.NewResponse(&apiv1.ResetClockResponse{BackS: reset.Back.Seconds(), Withdrawn: recanted.Paths}), nil
}

func hasSameTime(p *apiv1.Peer) bool {
	skew := time.Duration(p.GetClockSkewMs() * float64(time.Millisecond))
	return p.GetConnected() && p.ClockSkewMs != nil && skew.Abs() <= alarm.ClockLimit
}

// awaitDropped returns the names of the members that say until the end that they hold one of some versions.
func (q *Querier) awaitDropped(ctx context.Context, versions []record.Want) (keepers []string) {
	if len(versions) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, recantTime)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, h := range q.members()[1:] {
		all.Go(func() {
			if q.keeps(ctx, h.key, versions) {
				mu.Lock()
				defer mu.Unlock()
				keepers = append(keepers, h.name)
			}
		})
	}
	all.Wait()
	return keepers
}

// keeps asks a member until it holds none of the versions, and returns its last answer. One that never answers keeps none.
func (q *Querier) keeps(ctx context.Context, member record.PublicKey, versions []record.Want) (keeps bool) {
	release := q.own.Holders.Dial(member)
	defer release()
	for began := time.Now(); ; {
		answer, err := q.own.askHolds(ctx, member, versions)
		if err == nil {
			keeps = slices.Contains(answer.Held, true)
		}
		decided := err == nil || time.Since(began) > DefaultTimeout
		if (decided && !keeps) || !pause.For(ctx, progress.MaxPause) {
			return keeps
		}
	}
}
