package fleet

import (
	"cmp"
	"context"
	"sync"

	"connectrpc.com/connect"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p"
)

const (
	defaultDifferences = 1000
	maxDifferences     = 10_000
)

// comparison counts the values that one side has read in its current pass.
type comparison struct {
	values int64 // that this agent shows

	mu    sync.Mutex
	there bool // the peer is reading
	done  int64
}

func (c *comparison) read(there bool, values int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if there != c.there {
		c.there, c.done = there, 0
	}
	c.done += int64(values)
}

func (c *comparison) progress() *apiv1.ProgressResponse {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.there {
		return &apiv1.ProgressResponse{Doing: "reading the peer", Unit: "values", Done: c.done}
	}
	return &apiv1.ProgressResponse{Doing: "reading this host", Unit: "values", Done: c.done, Total: c.values}
}

// Compare lists where a peer shows something else.
func (q *Querier) Compare(ctx context.Context, r *connect.Request[apiv1.CompareRequest]) (*connect.Response[apiv1.CompareResponse], error) {
	peer, err := record.ParsePublicKey(r.Msg.GetPeerId())
	if err != nil {
		return nil, kv.BadRequest("peer_id: %v", err)
	}
	limit := cmp.Or(int(r.Msg.GetLimit()), defaultDifferences)
	if limit < 0 || limit > maxDifferences {
		return nil, kv.BadRequest("limit: want at most %d", maxDifferences)
	}
	running := &comparison{values: q.own.Store.Stats().Entries}
	q.comparisons.Store(r.Msg.GetPeerId(), running)
	defer q.comparisons.CompareAndDelete(r.Msg.GetPeerId(), running)
	c, err := q.own.Peers.Compare(ctx, peer, running.read)
	if err != nil {
		names := kv.Labels{Policy: q.own.Store.Policy()}
		return nil, &api.Error{Code: api.CodeUnreachable, Err: err, Message: "compare with " + names.Name(peer) + ": " + err.Error(), Hint: "syncagent hosts lists the connected hosts"}
	}
	out := &apiv1.CompareResponse{SameBlocks: c.SameBlocks, SamePolicy: c.SamePolicy, Settled: c.Settled, Here: c.Here, There: c.There,
		Withheld: c.Withheld, Differences: int64(len(c.Paths)), More: c.More}
	list := c.Paths[:min(limit, len(c.Paths))]
	reasons, err := q.explain(ctx, peer, list)
	if err != nil {
		return nil, err
	}
	for i, d := range list {
		out.Paths = append(out.Paths, &apiv1.PathDifference{
			Path: d.Path, Here: kv.VersionText(d.Here), There: kv.VersionText(d.There), Kind: differenceOf(d), Reason: reasons[i],
		})
	}
	return connect.NewResponse(out), nil
}

func differenceOf(d p2p.Difference) apiv1.DifferenceKind {
	switch {
	case d.Here.IsZero():
		return apiv1.DifferenceKind_DIFFERENCE_KIND_MISSING_HERE
	case d.There.IsZero():
		return apiv1.DifferenceKind_DIFFERENCE_KIND_MISSING_THERE
	case d.Here.Compare(d.There) > 0:
		return apiv1.DifferenceKind_DIFFERENCE_KIND_NEWER_HERE
	}
	return apiv1.DifferenceKind_DIFFERENCE_KIND_NEWER_THERE
}

// explain says of each difference why the side that lacks the higher version does not show it.
func (q *Querier) explain(ctx context.Context, peer record.PublicKey, list []p2p.Difference) ([]apiv1.DifferenceReason, error) {
	reasons := make([]apiv1.DifferenceReason, len(list))
	here, there := &hostProgress{key: q.own.Self}, &hostProgress{key: peer}
	asked := map[*hostProgress][]int{} // places in the list
	for i, d := range list {
		h, lacks := here, d.There
		if d.Here.Compare(d.There) > 0 {
			h, lacks = there, d.Here
		}
		h.placed, asked[h] = append(h.placed, progress.PathVersion{Path: d.Path, Version: lacks}), append(asked[h], i)
	}
	for h, places := range asked {
		answer, _ := q.ask(ctx, h, progress.StageNone) // if the peer has gone away, the other reasons are still worth an answer
		for i, r := range answer.Of {
			reasons[places[i]] = reasonOf(r, h.placed[i].Version)
		}
	}
	return reasons, ctx.Err()
}

func reasonOf(r progress.Reached, v record.Version) apiv1.DifferenceReason {
	switch {
	case r.Stage < progress.StageStored:
		return apiv1.DifferenceReason_DIFFERENCE_REASON_NOT_ARRIVED
	case r.Shown.Compare(v) >= 0:
		return apiv1.DifferenceReason_DIFFERENCE_REASON_PASSED
	}
	return apiv1.DifferenceReason_DIFFERENCE_REASON_NOT_SHOWN
}

// CompareProgress returns how far the comparison with a peer is. The answer is empty if none runs.
func (q *Querier) CompareProgress(peerID string) *apiv1.ProgressResponse {
	running, _ := q.comparisons.Load(peerID)
	if c, ok := running.(*comparison); ok {
		return c.progress()
	}
	return &apiv1.ProgressResponse{}
}
