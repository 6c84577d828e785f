package fleet

import (
	"context"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// A goal counts a host for all paths that it may read, even if it mirrors only one of them. So a wait for a number of hosts has a second
// step above StageStored: each path must reach the stage on that many of the answering hosts that mirror it, or on all of them.
//
// A host answers when it is done with all paths of a question, or is stuck with any. The step therefore goes in rounds, and each asks only
// about the paths that are still short.

// firstRound is how long a host on a LAN has in the first round. It doubles, so that a busy host gets to answer.
const firstRound = time.Second

// pathTally counts the mirrors that have brought each path to a stage.
type pathTally struct {
	stage   progress.Stage
	need    int
	readers []*hostProgress

	mirrors  map[string]int                     // by path
	settled  map[hostPath]bool                  // the host has reached the stage, or does not mirror the path
	answered map[record.PublicKey]*hostProgress // the last answer of each host
}

type hostPath struct {
	host record.PublicKey
	path string
}

func (t *pathTally) settle(host record.PublicKey, path string, mirrored bool) {
	key := hostPath{host, path}
	if mirrored && !t.settled[key] {
		t.mirrors[path]++
	}
	t.settled[key] = true
}

// note takes the answers that are new.
func (t *pathTally) note(hosts []*hostProgress) {
	for _, h := range hosts {
		if len(h.last.Of) == 0 || t.answered[h.key] == h {
			continue
		}
		t.answered[h.key] = h
		for i, r := range h.last.Of {
			if r.Stage >= t.stage || r.Unmirrored {
				t.settle(h.key, h.placed[i].Path, !r.Unmirrored)
			}
		}
	}
}

// awaits reports whether a path is short, and a host may still add to it.
func (t *pathTally) awaits(host record.PublicKey, path string) bool {
	return t.mirrors[path] < t.need && !t.settled[hostPath{host, path}]
}

func (t *pathTally) awaitsHost(h *hostProgress) bool {
	return slices.ContainsFunc(h.placed, func(p progress.PathVersion) bool { return t.awaits(h.key, p.Path) })
}

// open returns the awaited readers, each with only its awaited paths.
func (t *pathTally) open() (hosts []*hostProgress) {
	for _, h := range t.readers {
		awaited := slices.DeleteFunc(slices.Clone(h.placed), func(p progress.PathVersion) bool { return !t.awaits(h.key, p.Path) })
		if len(awaited) > 0 {
			hosts = append(hosts, &hostProgress{key: h.key, name: h.name, placed: awaited, deletes: h.deletes})
		}
	}
	return hosts
}

// behind returns the last answers of the awaited hosts.
func (t *pathTally) behind() (hosts []*hostProgress) {
	for _, h := range t.readers {
		if last := t.answered[h.key]; last != nil && t.awaitsHost(h) {
			hosts = append(hosts, last)
		}
	}
	return hosts
}

// tallyPaths is the second step for a goal that is reached. Found says that the versions are not of the caller's own write.
func (q *Querier) tallyPaths(ctx context.Context, g goal, end time.Time, found bool) *pathTally {
	t := &pathTally{
		stage: g.stage, need: g.copies, readers: q.withoutStopped(slices.Clone(g.of)),
		mirrors: map[string]int{}, settled: map[hostPath]bool{}, answered: map[record.PublicKey]*hostProgress{},
	}
	t.note(g.of)
	if !slices.ContainsFunc(t.readers, t.awaitsHost) {
		return t
	}
	reachable := q.undialled(ctx)
	for limit := firstRound; ; limit = min(2*limit, maxWait) {
		for _, h := range t.behind() {
			reachable = append(reachable, h.key)
		}
		asked := q.connected(t.open(), reachable...)
		for _, h := range asked {
			h.limit = limit
		}
		before := len(t.settled)
		left := time.Until(end)
		late := left <= 0 || ctx.Err() != nil
		if late {
			q.askRound(ctx, t, asked, progress.StageNone, timeForLastLook(ctx))
		} else {
			q.askRound(ctx, t, asked, t.stage, left)
		}
		if found {
			q.creditStopped(ctx, t, asked)
		}
		working := slices.ContainsFunc(asked, func(h *hostProgress) bool { return h.last.Fault.IsZero() })
		if late || !working && len(t.settled) == before {
			return t
		}
	}
}

func (q *Querier) askRound(ctx context.Context, t *pathTally, hosts []*hostProgress, want progress.Stage, left time.Duration) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	end := time.AfterFunc(left, cancel) // withPatience would stop short of a deadline
	defer end.Stop()
	q.follow(ctx, hosts, want, func() bool {
		t.note(hosts)
		return !slices.ContainsFunc(hosts, t.awaitsHost)
	})
}

// creditStopped counts the versions that a mirror had when it was paused or stopped. Only the report of its host tells.
func (q *Querier) creditStopped(ctx context.Context, t *pathTally, hosts []*hostProgress) {
	ctx, cancel := context.WithTimeout(ctx, timeForLastLook(ctx))
	defer cancel()
	for _, h := range hosts {
		if h.last.Fault.IsZero() || !t.awaitsHost(h) {
			continue
		}
		d := q.doubtOf(ctx, h.key, q.own.reportFor(q.own.Self), t.stage)
		for i, r := range h.last.Of {
			if r.Stage >= progress.StageStored && d.stoppedWith(h.placed[i]) {
				t.settle(h.key, h.placed[i].Path, true)
			}
		}
	}
}

// addSilent names the readers that may be the only ones to mirror a path, in an answer without hosts that are behind.
func (t *pathTally) addSilent(out *apiv1.WaitResponse) {
	for _, h := range t.open() {
		i := slices.IndexFunc(h.placed, func(p progress.PathVersion) bool { return t.mirrors[p.Path] == 0 })
		if i >= 0 {
			out.UnconfirmedPath = h.placed[i].Path
			out.SilentReaders = append(out.SilentReaders, h.name)
		}
	}
}

// answerByPath takes the second step, and answers the wait.
func (q *Querier) answerByPath(ctx context.Context, g goal, end time.Time, found bool) *apiv1.WaitResponse {
	t := q.tallyPaths(ctx, g, end, found)
	behind := t.behind()
	hosts := slices.Clone(g.of)
	for i, h := range hosts {
		if last := t.answered[h.key]; slices.Contains(behind, last) {
			hosts[i] = last
		}
	}
	if len(behind) > 0 {
		q.lastLook(ctx, hosts) // the first step did not wait for all
	}
	q.askActivity(ctx, hosts, g.stage, len(behind) == 0)
	out := g.answer(hosts, access.CallerOf(ctx), q.values.Store.Policy())
	out.Done = len(behind) == 0 && ctx.Err() == nil
	if out.GetDone() {
		t.addSilent(out)
	}
	return out
}
