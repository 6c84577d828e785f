package fleet

import (
	"context"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/rollout"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// uses serves a RolloutRequest with uses_of. The paths need not exist.
func (q *Querier) uses(ctx context.Context, paths []string, timeout time.Duration) (*connect.Response[apiv1.RolloutResponse], error) {
	placed, err := q.readablePaths(access.CallerOf(ctx), paths)
	if err != nil {
		return nil, err
	}
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	out := &apiv1.RolloutResponse{Paths: int64(len(paths))}
	var all sync.WaitGroup
	for _, h := range q.withoutStopped(q.readersOf(placed)) {
		answer := &apiv1.HostProgress{Name: h.name, PeerId: h.key.String(), Paths: int64(len(h.placed))}
		out.Hosts = append(out.Hosts, answer)
		all.Go(func() {
			ctx, cancel := q.withPatience(ctx, h.key, timeout)
			defer cancel()
			uses, err := q.askUses(ctx, h, paths)
			if err != nil {
				answer.Error = err.Error()
			}
			answer.Uses = uses
		})
	}
	all.Wait()
	return connect.NewResponse(out), nil
}

// readablePaths returns paths without versions, or an error unless the caller may read all of them.
func (q *Querier) readablePaths(c *access.Caller, paths []string) (placed []progress.PathVersion, err error) {
	rights := q.values.Store.Policy()
	if rights == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	if len(paths) > rollout.MaxChanges {
		return nil, kv.BadRequest("uses_of has %d paths, at most %d", len(paths), rollout.MaxChanges)
	}
	for _, path := range paths {
		if err := record.CheckPath(path); err != nil {
			return nil, err
		}
		if record.Reserved(path) || !c.MayRead(rights, path) {
			return nil, c.Denied("read " + path)
		}
		placed = append(placed, progress.PathVersion{Path: path})
	}
	return placed, nil
}

// askUses asks a host about the paths that it may read. The others are sent empty, so that all keep their places.
func (q *Querier) askUses(ctx context.Context, h *hostProgress, paths []string) (*apiv1.FileUses, error) {
	rights, readable := q.values.Store.Policy(), make([]string, len(paths))
	for i, path := range paths {
		if rights.MayReadPath(h.key, path) {
			readable[i] = path
		}
	}
	return q.own.Mirrors.AskUses(ctx, h.key, readable)
}
