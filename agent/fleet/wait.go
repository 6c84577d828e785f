package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/types/known/durationpb"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/firstsync"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

const (
	defaultWait = 10 * time.Second
	maxWait     = 10 * time.Minute
	membersPoll = 20 * time.Millisecond
	freeSearch  = 2 * time.Second // for the members that are not connected; a longer search counts towards the timeout
	lastAnswer  = time.Second     // for lastLook, after the timeout
)

// Wait answers when a write has arrived elsewhere, or after a time.
func (q *Querier) Wait(ctx context.Context, r *connect.Request[apiv1.WaitRequest]) (*connect.Response[apiv1.WaitResponse], error) {
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	if r.Msg.GetCatchUp() != "" {
		return respond(q.catchUp(ctx, r.Msg))
	}
	paths, stage, timeout, err := waitOf(r.Msg)
	if err != nil {
		return nil, err
	}
	c, rights := access.CallerOf(ctx), q.values.Store.Policy()
	for _, path := range paths {
		if rights == nil || !c.MayRead(rights, path) && !c.MayWrite(rights, path) {
			return nil, c.Denied("wait for " + path)
		}
	}
	placed, err := q.place(paths, r.Msg)
	if err != nil {
		return nil, err
	}
	if r.Msg.GetUnchanged() {
		return respond(q.waitUnchanged(ctx, r.Msg, placed, stage, timeout))
	}
	began := time.Now()
	if !q.isLocal(r.Msg, stage, paths) && !awaitEnd(ctx, timeout, func() bool { return q.values.Store.Unsynced() }) {
		return nil, &api.Error{Code: api.CodeReplicas, Message: firstsync.Cause + ", so it knows neither the other hosts nor their policy",
			Hint: "the others get the write when this host reaches one of them; `syncagent status` says what it waits for"}
	}
	forAll := r.Msg.GetAgents() == 0 && len(r.Msg.GetHosts()) == 0 && !r.Msg.GetConnected()
	othersUnknown := forAll && !q.awaitMembers(ctx, timeout-time.Since(began))
	spent := time.Since(began)
	hosts := q.readersOf(placed)
	if len(r.Msg.GetVersions()) > 0 {
		if err := q.shareDeletes(ctx, hosts, placed); err != nil {
			return nil, err
		}
	}
	readers := slices.Clone(hosts)
	var undialled []record.PublicKey
	if r.Msg.GetConnected() {
		undialled = q.undialled(ctx)
		spent = max(spent, time.Since(began)-freeSearch)
		hosts = q.connected(hosts, undialled...)
	}
	if r.Msg.GetAgents() == 0 && len(r.Msg.GetHosts()) == 0 {
		hosts = q.withoutStopped(hosts)
	}
	goal := goal{stage: stage, of: hosts, copies: int(r.Msg.GetAgents())}
	if goal.copies > 0 {
		goal.placed = placed
		if path, fewest := rarest(placed, hosts); fewest < goal.copies {
			return nil, &api.Error{Code: api.CodePrecondition, Message: fmt.Sprintf("%d agents are asked for, and %d may read %s", goal.copies, fewest, path),
				Hint: "syncagent acl show lists who may"}
		}
		if q.own.Copies != nil {
			q.askAsCopies(hosts, rights)
		}
	}
	if len(r.Msg.GetHosts()) > 0 {
		goal.of, err = choose(hosts, r.Msg.GetHosts(), rights)
		if err != nil {
			return nil, err
		}
		goal.named = true
	}
	if r.Msg.GetTimeout() == nil && stage == progress.StageTriggered {
		timeout = min(timeout+q.splay(ctx, hosts), maxWait)
	}
	end := time.Now().Add(timeout - spent)
	waiting, cancelTimeout := context.WithDeadline(ctx, end)
	defer cancelTimeout()
	q.follow(waiting, hosts, stage, goal.final)
	if goal.onlyStoppedByPassed() {
		q.followHeld(waiting, goal.of, stage, retryTime, goal.reached)
	}
	if !goal.final() {
		q.lastLook(ctx, hosts)
	}
	if r.Msg.GetConnected() { // some may have gone meanwhile
		if !goal.reached() {
			undialled = q.stillUndialled(ctx, undialled)
		}
		hosts = q.withoutSilent(hosts, undialled, stage)
		goal.of = hosts
	}
	if othersUnknown && goal.reached() {
		return nil, &api.Error{Code: api.CodeReplicas, Message: "this host has not synced with another one yet, so it does not know all hosts of its network",
			Hint: "the others get the write when this host reaches one of them; `syncagent doctor` tries the addresses under bootstrap"}
	}
	if goal.copies > 0 && stage > progress.StageStored && goal.reached() {
		return connect.NewResponse(q.answerByPath(ctx, goal, end, len(r.Msg.GetVersions()) > 0)), nil
	}
	q.askActivity(ctx, hosts, stage, goal.reached())
	out := goal.answer(hosts, c, q.values.Store.Policy())
	if r.Msg.GetConnected() {
		out.Unreached = leftOut(readers, hosts)
	}
	return connect.NewResponse(out), nil
}

// leftOut returns the names of the readers that were not waited for.
func leftOut(readers, awaited []*hostProgress) (names []string) {
	for _, h := range readers {
		if !slices.ContainsFunc(awaited, func(a *hostProgress) bool { return a.key == h.key }) {
			names = append(names, h.name)
		}
	}
	return names
}

func respond(r *apiv1.WaitResponse, err error) (*connect.Response[apiv1.WaitResponse], error) {
	if err != nil {
		return nil, err
	}
	return connect.NewResponse(r), nil
}

// awaitMembers reports whether this host knows who is in its network, at the latest after a time. A new host of a fleet learns that
// with its first sync.
func (q *Querier) awaitMembers(ctx context.Context, atMost time.Duration) bool {
	if q.own.Unmet == nil || !q.values.Store.Policy().Permanent(q.own.Self) {
		return true
	}
	return awaitEnd(ctx, atMost, q.own.Unmet)
}

// isLocal reports whether the store of this host is enough for a wait.
func (q *Querier) isLocal(r *apiv1.WaitRequest, stage progress.Stage, paths []string) bool {
	hidden := func(path string) bool { return !q.values.Store.Policy().MayReadPath(q.own.Self, path) }
	return r.GetAgents() == 1 && stage == progress.StageStored && !slices.ContainsFunc(paths, hidden)
}

// awaitEnd reports whether a state has ended, at the latest after a time.
func awaitEnd(ctx context.Context, atMost time.Duration, lasts func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, atMost)
	defer cancel()
	for lasts() {
		if !pause.For(ctx, membersPoll) {
			return false
		}
	}
	return true
}

// askAsCopies has each host confirm each of its paths. For the paths that this host may read, place has done that.
func (q *Querier) askAsCopies(hosts []*hostProgress, rights *acl.Policy) {
	unreadable := func(p progress.PathVersion) bool { return !rights.MayReadPath(q.own.Self, p.Path) }
	for _, h := range hosts {
		h.asCopy = h.key != q.own.Self || slices.ContainsFunc(h.placed, unreadable)
	}
}

// lastLook asks reachable hosts where they stand if the timeout cut off their answer. A host holds a question open while it works, and
// a large write takes several questions, so a busy host would look like one that does not answer.
func (q *Querier) lastLook(ctx context.Context, hosts []*hostProgress) {
	ctx, cancel := context.WithTimeout(ctx, timeForLastLook(ctx))
	defer cancel()
	var mayRun []record.PublicKey // without a connection
	if q.own.Peers.Sparse() {
		for _, h := range hosts {
			if !errors.Is(h.err, p2p.ErrNotConnected) {
				mayRun = append(mayRun, h.key)
			}
		}
	}
	var all sync.WaitGroup
	for _, h := range q.connected(slices.Clone(hosts), mayRun...) {
		if h.err == nil {
			continue
		}
		all.Go(func() {
			asked := &hostProgress{key: h.key, placed: h.placed, deletes: h.deletes}
			if h.whole {
				asked.placed = h.placed[:1]
			}
			now, err := q.ask(ctx, asked, progress.StageNone)
			if err == nil && h.asCopy {
				now, err = q.confirmCopies(ctx, h, now, progress.StageNone)
			}
			if err == nil {
				h.last.Of, h.err = now.Of, nil // without its fault, which may concern a later stage
			}
		})
	}
	all.Wait()
}

func timeForLastLook(ctx context.Context) time.Duration {
	if end, ok := ctx.Deadline(); ok {
		return min(lastAnswer, time.Until(end)/2) // the caller must still get the answer
	}
	return lastAnswer
}

// waitOf reads a request.
func waitOf(r *apiv1.WaitRequest) (paths []string, stage progress.Stage, timeout time.Duration, err error) {
	paths = r.GetPaths()
	if r.GetPath() != "" || len(paths) == 0 {
		paths = slices.Insert(slices.Clone(paths), 0, r.GetPath())
	}
	for _, path := range paths {
		if err := kv.CheckWritable(path); err != nil {
			return nil, 0, 0, err
		}
	}
	timeout, err = timeoutOf(r.GetTimeout(), defaultWait)
	if err != nil {
		return nil, 0, 0, err
	}
	stage = max(progress.Stage(r.GetStage()), progress.StageStored)
	switch {
	case r.GetAgents() < 0:
		err = kv.BadRequest("want a number of agents that is not negative")
	case r.GetStage() < 0 || stage > progress.StageTriggered:
		err = kv.BadRequest("no stage %d", r.GetStage())
	case len(paths) > record.MaxSlots:
		err = kv.BadRequest("%d paths, a write has at most %d", len(paths), record.MaxSlots)
	case len(r.GetVersions()) > 0 && (len(r.GetVersions()) != len(paths) || r.GetVersion() != ""):
		err = kv.BadRequest("want one version, or as many versions as paths")
	case len(r.GetHosts()) > 0 && r.GetAgents() > 0:
		err = kv.BadRequest("want hosts or a number of agents, not both")
	case r.GetConnected() && (len(r.GetHosts()) > 0 || r.GetAgents() > 0):
		err = kv.BadRequest("want connected members, or hosts, or a number of agents")
	}
	return paths, stage, timeout, err
}

// timeoutOf returns how long a request lets the agent wait for others.
func timeoutOf(given *durationpb.Duration, standard time.Duration) (time.Duration, error) {
	if given == nil {
		return standard, nil
	}
	if d := given.AsDuration(); d > 0 && d <= maxWait {
		return d, nil
	}
	return 0, kv.BadRequest("want a timeout of at most %s", maxWait)
}

// place finds the version that a request means at each path, and checks that it is here. It completes the version of a write by the
// index that the path has in it.
func (q *Querier) place(paths []string, r *apiv1.WaitRequest) ([]progress.PathVersion, error) {
	snap, err := q.values.Store.Snapshot()
	if err != nil {
		return nil, err
	}
	defer snap.Close()
	placed, shared := make([]progress.PathVersion, len(paths)), len(r.GetVersions()) == 0
	for i, path := range paths {
		text := r.GetVersion()
		if !shared {
			text = r.GetVersions()[i]
		}
		want, err := kv.PreconditionOf(text, false)
		switch {
		case err != nil:
			return nil, err
		case want == nil:
			return nil, kv.BadRequest("name a version")
		case shared && want.Index != crdtstore.AnyIndex && len(paths) > 1:
			return nil, kv.BadRequest("the version has an index, which is that of one path")
		}
		v, found, err := findIndex(snap, q.own.Network.PathKey(path), *want, i)
		if err != nil {
			return nil, err
		}
		if !found {
			return nil, kv.UnknownVersion(path, text)
		}
		placed[i] = progress.PathVersion{Path: path, Version: v}
	}
	return placed, nil
}

// findIndex looks for a version of a path. Without an index it tries all, from the likely one on: most often paths come in the order of
// their write.
func findIndex(snap kv.Snapshot, path record.Tag, v record.Version, likely int) (_ record.Version, found bool, err error) {
	if v.Index != crdtstore.AnyIndex {
		found, err = snap.Holds(path, v)
		return v, found, err
	}
	for tried := 0; tried < record.MaxSlots && !found && err == nil; tried++ {
		v.Index = uint16((likely + tried) % record.MaxSlots)
		found, err = snap.Holds(path, v)
	}
	return v, found, err
}

// goal ends a Wait. Without copies or named, all hosts that can reach the stage must do so.
type goal struct {
	stage progress.Stage
	of    []*hostProgress
	named bool // each of the hosts must reach it

	idleIsEnough bool // it is reached even if no host has a mirror

	copies int // so many hosts must reach it for each of placed
	placed []progress.PathVersion
}

// rarest returns the path that the fewest of the hosts may hold, and their number.
func rarest(placed []progress.PathVersion, hosts []*hostProgress) (path string, fewest int) {
	everywhere, some := 0, map[progress.PathVersion]int{}
	for _, h := range hosts {
		if len(h.placed) == len(placed) {
			everywhere++
			continue
		}
		counted := map[progress.PathVersion]bool{} // a request may name a path twice
		for _, p := range h.placed {
			if !counted[p] {
				counted[p] = true
				some[p]++
			}
		}
	}
	least := slices.MinFunc(placed, func(a, b progress.PathVersion) int { return some[a] - some[b] })
	return least.Path, everywhere + some[least]
}

// choose finds the hosts that the request names.
func choose(all []*hostProgress, names []string, p *acl.Policy) (chosen []*hostProgress, err error) {
	known, aliases := make([]acl.Identity, len(all)), make([]string, len(all))
	for i, h := range all {
		known[i], aliases[i] = acl.Identity{Alias: h.name, Key: h.key}, h.name
	}
	for _, name := range names {
		key, err := acl.Find(name, known)
		i := slices.IndexFunc(all, func(h *hostProgress) bool { return err == nil && h.key == key })
		if i < 0 {
			name = cmp.Or(p.Alias(key), name) // the command line names hosts by their keys
			return nil, &api.Error{Code: api.CodePrecondition, Message: fmt.Sprintf("no member %s that may read one of the paths", name),
				Hint: "those that may: " + strings.Join(aliases, ", ")}
		}
		if !slices.Contains(chosen, all[i]) {
			chosen = append(chosen, all[i])
		}
	}
	return chosen, nil
}

// reached reports whether the goal is reached. A host without a mirror does not count where mirrors are waited for.
func (g *goal) reached() bool {
	var reached []*hostProgress
	idle := 0
	for _, h := range g.of {
		if h.counts(g.stage) {
			reached = append(reached, h)
		} else if h.idle(g.stage) {
			idle++
		}
	}
	switch {
	case g.copies > 0:
		_, copies := rarest(g.placed, reached)
		return copies >= g.copies
	case g.named:
		return len(reached) == len(g.of)
	}
	return (len(reached) > 0 || g.idleIsEnough) && len(reached)+idle == len(g.of)
}

// final reports whether waiting cannot change the answer any more.
func (g *goal) final() bool {
	return g.reached() || !slices.ContainsFunc(g.of, func(h *hostProgress) bool {
		return !h.counts(g.stage) && !h.idle(g.stage) && h.last.Fault.IsZero()
	})
}

func (g *goal) answer(hosts []*hostProgress, c *access.Caller, p *acl.Policy) *apiv1.WaitResponse {
	out := &apiv1.WaitResponse{Done: g.reached()}
	for _, h := range hosts {
		if h.counts(g.stage) {
			out.Stored = append(out.Stored, h.name)
		} else {
			out.Lacking = append(out.Lacking, h.name)
		}
		out.Hosts = append(out.Hosts, h.message(c, p))
	}
	return out
}

// splayAsked is how long members have to say how long their commands wait on purpose.
const splayAsked = 2 * time.Second

// splay returns the longest time that a command waits on purpose on one of the hosts. It asks no others: a frozen one that the wait
// skips would delay it.
func (q *Querier) splay(ctx context.Context, hosts []*hostProgress) time.Duration {
	hosts = q.withoutStopped(slices.Clone(hosts))
	reports := make([]*apiv1.HostReport, len(hosts))
	var all sync.WaitGroup
	for i, h := range hosts {
		if h.key == q.own.Self {
			reports[i] = q.own.report()
			continue
		}
		all.Go(func() {
			ctx, cancel := q.withPatience(ctx, h.key, splayAsked)
			defer cancel()
			reports[i], _ = q.own.askReport(ctx, h.key) // one that is away, or older, has no report
		})
	}
	all.Wait()
	longest := int64(0)
	for _, r := range reports {
		longest = max(longest, r.GetSplayMs())
	}
	return time.Duration(min(longest, maxWait.Milliseconds())) * time.Millisecond
}
