package fleet

import (
	"context"
	"encoding/hex"
	"iter"
	"slices"
	"sync"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// catchUp is Wait for a caller that has found nothing below a prefix, and so has no version to ask about.
func (q *Querier) catchUp(ctx context.Context, r *apiv1.WaitRequest) (*apiv1.WaitResponse, error) {
	prefix, err := record.CleanPrefix(r.GetCatchUp())
	if err != nil {
		return nil, err
	}
	if r.GetPath() != "" || len(r.GetPaths()) > 0 {
		return nil, kv.BadRequest("want paths or catch_up, not both")
	}
	timeout, err := timeoutOf(r.GetTimeout(), defaultWait)
	if err != nil {
		return nil, err
	}
	c, rights := access.CallerOf(ctx), q.values.Store.Policy()
	if rights == nil || !readsBelow(slices.Values(c.Prefixes(rights)), prefix, func(path string) bool { return c.MayRead(rights, path) || c.MayWrite(rights, path) }) {
		return nil, c.Denied("wait for " + prefix)
	}
	hosts, err := q.membersFor(ctx, r)
	if err != nil {
		return nil, err
	}
	blind := func(h *hostProgress) bool {
		return h.key != q.own.Self && !readsBelow(rights.Prefixes(), prefix, func(path string) bool { return rights.MayReadPath(h.key, path) })
	}
	hosts = slices.DeleteFunc(hosts, blind)
	needed := len(hosts)
	if r.GetAgents() > 0 {
		needed = int(r.GetAgents())
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	out := &apiv1.WaitResponse{}
	if r.GetConnected() {
		out.Unreached = leftOut(slices.DeleteFunc(q.members(), blind), hosts)
	}
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() {
			heard := h.key == q.own.Self || q.hear(ctx, h.key)
			mu.Lock()
			defer mu.Unlock()
			if heard {
				out.Stored = append(out.Stored, h.name)
			} else {
				out.Lacking = append(out.Lacking, h.name)
			}
			if len(out.Stored) >= needed {
				cancel()
			}
		})
	}
	all.Wait()
	slices.Sort(out.Lacking)
	out.Done = len(out.Stored) >= needed
	return out, nil
}

// readsBelow reports whether somebody has a right to a prefix, or to one of the prefixes of rules below it.
func readsBelow(rules iter.Seq[string], prefix string, may func(path string) bool) bool {
	for ruled := range rules {
		if record.Covers(prefix, ruled) && !record.Reserved(ruled) && may(ruled) {
			return true
		}
	}
	return may(prefix)
}

// hear waits until this agent has the blocks that a member has now. It returns false if ctx ends first.
func (q *Querier) hear(ctx context.Context, member record.PublicKey) bool {
	release := q.own.Holders.Dial(member)
	defer release()
	asked := q.own.Now()
	for began := time.Now(); ; {
		q.own.Peers.Hear(member)
		if !q.own.Peers.Heard()[member].Before(asked) {
			return true
		}
		if q.seemsLevel(ctx, member) {
			return true
		}
		if !pause.For(ctx, progress.NextLook(time.Since(began), 0)) {
			return false
		}
	}
}

// seemsLevel reports whether a member answers, and shows no sign of blocks that this agent lacks.
func (q *Querier) seemsLevel(ctx context.Context, member record.PublicKey) bool {
	r, err := q.own.askReport(ctx, member)
	if err != nil {
		return false
	}
	own := q.own.Store.Stats()
	if r.GetBlockDigest() == hex.EncodeToString(own.BlockDigest[:]) {
		return true
	}
	if peer := q.own.peer(member); peer.GetConnected() {
		return peer.GetEqual() && r.GetBlocks() <= own.Blocks
	}
	return q.own.Peers.CatchUpWith(ctx, member) == nil // while writes go on, the digests may never be equal
}
