package fleet

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"sync"

	"syncagent/agent/api"
	"syncagent/agent/rollout"
	"syncagent/agent/server/access"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// `hosts PREFIX` counts values. A host that has them all may still have the file of a deleted one, which is then its problem.

var errRemovalsUnknown = errors.New("it has not confirmed the removals in time; --timeout waits longer")

// rangeBelow returns bounds for all paths below a prefix. No path has the byte 0xff.
func rangeBelow(prefix string) (first, last string) {
	first = strings.TrimSuffix(prefix, "/") + "/"
	return first, first + "\xff"
}

// checkRemovals notes in each host one removal below a prefix that it is not done with, or that it does not say.
func (q *Querier) checkRemovals(ctx context.Context, prefix string, hosts []*hostProgress) error {
	asking := ctx
	if end, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		asking, cancel = context.WithDeadline(ctx, end.Add(-forAnswer))
		defer cancel()
	}
	for first, last := rangeBelow(prefix); len(hosts) > 0; {
		list, err := q.own.listDeletes(ctx, first, last, maxDeletes)
		if err != nil {
			return err
		}
		var all sync.WaitGroup
		for _, h := range hosts {
			all.Go(func() {
				if q.findRemoval(asking, h, q.readableBy(h.key, list)) != nil {
					h.err = errRemovalsUnknown
				}
			})
		}
		all.Wait()
		if len(list) < maxDeletes {
			break
		}
		first = list[len(list)-1].Path + "\x00"
		hosts = slices.DeleteFunc(slices.Clone(hosts), func(h *hostProgress) bool { return h.err != nil || h.removal.Path != "" })
	}
	return nil
}

// findRemoval notes the newest delete of a list that the caller may see, and that a host is not done with.
func (q *Querier) findRemoval(ctx context.Context, h *hostProgress, list deleteList) error {
	c, rights := access.CallerOf(ctx), q.values.Store.Policy()
	var open []progress.PathVersion
	for i, state := range q.deleteStates(ctx, h.key, list) {
		if !state.confirms(progress.StageTriggered) && c.MayRead(rights, list[i].Path) {
			open = append(open, list[i])
		}
	}
	if len(open) == 0 {
		return nil
	}
	slices.SortFunc(open, func(a, b progress.PathVersion) int { return b.Version.Compare(a.Version) })
	d := q.doubtOf(ctx, h.key, q.own.reportFor(q.own.Self), progress.StageTriggered)
	for part := range slices.Chunk(open, questionPaths) {
		answer, err := q.askOnce(ctx, h.key, part...)
		if err != nil {
			return err
		}
		for i, r := range answer.Of {
			if !d.lacksRemoval(part[i], r) || q.returnsByRollout(part[i]) {
				continue
			}
			alone, err := q.askOnce(ctx, h.key, part[i]) // the first fault may concern another path
			if err != nil {
				return err
			}
			if d.lacksRemoval(part[i], alone.Of[0]) {
				h.removal = part[i]
				h.last.Fault = alone.Fault
				return nil
			}
		}
	}
	return nil
}

// returnsByRollout reports whether a rollout has a later value for a deleted path. The hosts that it has reached rightly have the file.
func (q *Querier) returnsByRollout(deleted progress.PathVersion) bool {
	snap, err := q.own.Store.Snapshot()
	if err != nil {
		return false
	}
	defer snap.Close()
	for prefix := range record.Prefixes(path.Dir(deleted.Path)) {
		if _, runs, err := snap.Shown(rollout.DriverPath(prefix)); err != nil || !runs {
			continue
		}
		staged, visible, err := snap.Shown(rollout.FilePath(prefix, record.Relative(prefix, deleted.Path)))
		if err == nil && visible && staged.Compare(deleted.Version) > 0 {
			return true
		}
	}
	return false
}

// askOnce returns an answer about each of the versions, or an error.
func (q *Querier) askOnce(ctx context.Context, host record.PublicKey, placed ...progress.PathVersion) (progress.Progress, error) {
	if err := ctx.Err(); err != nil { // this host would answer regardless
		return progress.Progress{}, err
	}
	return q.askWithinLimit(ctx, &hostProgress{key: host, placed: placed, limit: defaultWait}, progress.StageNone)
}

// lacksRemoval judges the answer of a host about a delete.
func (d doubt) lacksRemoval(p progress.PathVersion, r progress.Reached) bool {
	switch {
	case r.Shown.IsZero() && r.Stage < progress.StageStored: // a host that lacks nothing has forgotten the delete before this one
		return d.store || !d.reported
	case r.Stage < progress.StageStored, r.Shown.Compare(p.Version) < 0:
		return true
	}
	return r.Stage < progress.StageTriggered && !r.Unmirrored && !d.stoppedWith(p)
}

// checkEmptied fails if all values below a prefix were deleted, and a host that answers is not done with that.
func (q *Querier) checkEmptied(ctx context.Context, prefix string) error {
	first, last := rangeBelow(prefix)
	some, err := q.own.listDeletes(ctx, first, last, 1)
	if err != nil || len(some) == 0 {
		return err
	}
	hosts := q.connected(q.members(), q.undialled(ctx)...)
	if err := q.checkRemovals(ctx, prefix, hosts); err != nil {
		return err
	}
	hosts = slices.DeleteFunc(hosts, func(h *hostProgress) bool { return h.removal.Path == "" })
	if len(hosts) == 0 {
		return nil
	}
	problem := hosts[0].message(access.CallerOf(ctx), q.values.Store.Policy()).GetError()
	return &api.Error{
		Code:    api.CodeReplicas,
		Message: fmt.Sprintf("all values below %s are deleted, but not yet on %s; %s: %s", prefix, api.Counted(len(hosts), "host"), hosts[0].name, problem),
		Hint:    "`syncagent hosts PATH` with that path shows all hosts",
	}
}
