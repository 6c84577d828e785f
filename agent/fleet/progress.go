package fleet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p"
)

const (
	maxRolloutPaths = 10_000 // paths
	questionPaths   = 256    // in one question to a peer
)

// hostProgress is how far one host is with some versions. Only the paths that it may read count.
type hostProgress struct {
	key     record.PublicKey
	name    string
	placed  []progress.PathVersion
	last    progress.Progress // empty: nothing is known
	err     error             // why nothing is known, or no more
	waiting holdup.Reason     // why its files wait for other hosts
	whole   bool              // placed is one write, and only its first path was asked for
	asCopy  bool              // a path counts only if the host holds it and stays
	limit   time.Duration     // of follow, with patience for a slow line; 0: none

	deletes deleteList           // covers the deletes among placed; nil: each is asked about by name
	removal progress.PathVersion // a delete beside placed that the host is not done with; zero: none is known

	activity *apiv1.MirrorActivity // comes with waiting; nil: not known
	live     *record.Version       // see liveUpTo; nil: not known
}

// readersOf returns all members that may read one of the paths, this agent first, the others by name.
func (q *Querier) readersOf(placed []progress.PathVersion) []*hostProgress {
	hosts := []*hostProgress{{key: q.own.Self, name: q.ownName(), placed: placed}}
	rights := q.values.Store.Policy()
	for _, peer := range q.own.Peers.Peers() {
		key, err := record.ParsePublicKey(peer.GetPeerId())
		if err != nil || rights == nil {
			continue
		}
		h := &hostProgress{key: key, name: PeerName(peer)}
		for _, p := range placed {
			if rights.MayReadPath(key, p.Path) {
				h.placed = append(h.placed, p)
			}
		}
		if len(h.placed) > 0 {
			hosts = append(hosts, h)
		}
	}
	slices.SortStableFunc(hosts[1:], func(a, b *hostProgress) int { return cmp.Compare(a.name, b.name) })
	return hosts
}

// follow asks all hosts at the same time how far they are, until enough reports true or ctx ends. Enough is called after each
// answer, one call at a time.
func (q *Querier) follow(ctx context.Context, hosts []*hostProgress, want progress.Stage, enough func() bool) {
	askAll(ctx, hosts, enough, func(ctx context.Context, h *hostProgress) (progress.Progress, error) {
		return q.askWithinLimit(ctx, h, want)
	})
}

// askAll is follow with any question.
func askAll(ctx context.Context, hosts []*hostProgress, enough func() bool, ask func(context.Context, *hostProgress) (progress.Progress, error)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var mu sync.Mutex
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() {
			last, err := ask(ctx, h)
			mu.Lock()
			defer mu.Unlock()
			h.last, h.err = last, err
			if enough() {
				cancel()
			}
		})
	}
	all.Wait()
}

func (q *Querier) askWithinLimit(ctx context.Context, h *hostProgress, want progress.Stage) (progress.Progress, error) {
	if h.limit == 0 {
		return q.ask(ctx, h, want)
	}
	ctx, cancel := q.withPatience(ctx, h.key, h.limit)
	defer cancel()
	return q.ask(ctx, h, want)
}

// ask follows one host.
func (q *Querier) ask(ctx context.Context, h *hostProgress, want progress.Stage) (all progress.Progress, err error) {
	placed := h.placed
	if want == progress.StageStored && ofOneWrite(placed) {
		placed, h.whole = placed[:1], true // a write is stored as a whole
	}
	done := q.confirmDeletes(ctx, h, placed, want)
	all, err = q.askByName(ctx, h.key, done.rest(placed), want)
	all.Of = done.merge(placed, all.Of)
	stuck := !all.Fault.IsZero() && want != progress.StageNone
	if err != nil || stuck || !h.asCopy {
		return all, err
	}
	copies := &hostProgress{key: h.key, placed: done.rest(h.placed)}
	if len(copies.placed) == 0 { // it still has to say that it stays
		copies.placed = h.placed[:1]
	}
	return q.confirmCopies(ctx, copies, all, want)
}

func (q *Querier) askByName(ctx context.Context, host record.PublicKey, placed []progress.PathVersion, want progress.Stage) (all progress.Progress, err error) {
	for part := range slices.Chunk(placed, questionPaths) {
		var p progress.Progress
		if host == q.own.Self {
			p = q.followSelf(ctx, part, want)
		} else {
			p, err = q.followMember(ctx, host, part, want)
		}
		all.Of, all.Fault = append(all.Of, p.Of...), cmp.Or(all.Fault, p.Fault)
		if err != nil || (!all.Fault.IsZero() && want != progress.StageNone) { // then there is nothing to wait for
			return all, err
		}
	}
	return all, nil
}

func ofOneWrite(placed []progress.PathVersion) bool {
	return !slices.ContainsFunc(placed, func(p progress.PathVersion) bool { return p.Version.Write != placed[0].Version.Write })
}

// confirmCopies returns the progress of a host if it holds all its paths and stays, and otherwise a progress with nothing stored.
// It asks until ctx ends, or once for StageNone.
func (q *Querier) confirmCopies(ctx context.Context, h *hostProgress, reached progress.Progress, want progress.Stage) (progress.Progress, error) {
	nothing := progress.Progress{Of: make([]progress.Reached, len(reached.Of))}
	wants := make([]record.Want, len(h.placed))
	for i, p := range h.placed {
		wants[i] = record.Want{PathKey: q.own.Network.PathKey(p.Path), Version: p.Version}
	}
	slices.SortFunc(wants, func(a, b record.Want) int { return bytes.Compare(a.PathKey[:], b.PathKey[:]) }) // the fastest order to look up
	for began := time.Now(); ; {
		answer, err := q.own.askHolds(ctx, h.key, wants)
		switch {
		case err != nil:
		case !answer.Stays && h.key != q.own.Self: // the caller has chosen to write here
			nothing.Fault = holdup.Fault(faultLeaving)
			return nothing, nil
		case !slices.Contains(answer.Held, false):
			return reached, nil
		}
		if want == progress.StageNone || !pause.For(ctx, progress.NextLook(time.Since(began), len(wants))) {
			return nothing, err
		}
	}
}

// followMember waits for another host to reach a stage. If that host says that it may not read the paths, but the policy here says that it
// may, one of the two policies is outdated, as just after `acl admit`. Then followMember asks again until they agree or ctx ends.
func (q *Querier) followMember(ctx context.Context, host record.PublicKey, placed []progress.PathVersion, want progress.Stage) (progress.Progress, error) {
	hidden := func(p progress.PathVersion) bool { return !q.values.Store.Policy().MayReadPath(host, p.Path) }
	last, err := q.own.Peers.Follow(ctx, host, placed, want)
	for last.Fault.Kind == holdup.Unreadable && want != progress.StageNone && !slices.ContainsFunc(placed, hidden) && pause.For(ctx, progress.MaxPause) {
		if next, failed := q.own.Peers.Follow(ctx, host, placed, want); failed == nil {
			last = next
		}
	}
	return last, err
}

// followSelf is Follow for this agent.
func (q *Querier) followSelf(ctx context.Context, placed []progress.PathVersion, want progress.Stage) progress.Progress {
	for began := time.Now(); ; {
		p := q.own.Progress(q.own.Self, placed, want)
		next := progress.NextLook(time.Since(began), len(placed))
		if !p.Fault.IsZero() || p.Done(want) || !pause.For(ctx, next) {
			return p
		}
	}
}

// complete reports whether the host has answered for all it was asked.
func (h *hostProgress) complete(want progress.Stage) bool {
	return len(h.last.Of) == len(h.placed) || want == progress.StageStored && len(h.last.Of) > 0 && h.whole
}

// counts reports whether the host is one of those that got to a stage.
func (h *hostProgress) counts(want progress.Stage) bool {
	return h.complete(want) && h.last.Done(want) && !h.idle(want)
}

// idle reports whether the host has nothing to do: mirrors are waited for, and none of it holds any of the paths.
func (h *hostProgress) idle(want progress.Stage) bool {
	return want > progress.StageStored && h.complete(want) && h.last.Done(want) && h.unmirrored()
}

func (h *hostProgress) unmirrored() bool {
	return len(h.last.Of) > 0 && !slices.ContainsFunc(h.last.Of, func(r progress.Reached) bool { return !r.Unmirrored })
}

// withoutPaths returns what stands for a fault that may name paths. Nothing passes but the name of a host in the policy that holds the
// change back, and that a mirror is switched off.
func withoutPaths(fault holdup.Reason, p *acl.Policy) holdup.Reason {
	_, known := p.KeyOf(fault.Host)
	switch {
	case fault.IsZero():
		return fault
	case fault.Held && known:
		return holdup.Reason{Kind: holdup.WaitStopped, Held: true, Host: fault.Host, Withheld: true}
	case fault.SwitchedOff():
		return holdup.Reason{Kind: fault.Kind, Withheld: true}
	}
	return holdup.Reason{Kind: holdup.Failed, Withheld: true}
}

// explain adds to the answer to a caller what holds the host up.
func (h *hostProgress) explain(out *apiv1.HostProgress, c *access.Caller, p *acl.Policy) {
	fault := h.last.Fault
	if !c.Control && !c.MayRead(p, "/") {
		fault = withoutPaths(fault, p)
	}
	waiting, activity := h.explanation(c, p)
	out.Error, out.Waiting, out.Activity = fault.String(), waiting.Waiting(), activity
	if h.removal.Path != "" {
		out.Error = "the removal of " + h.removal.Path + " is not done: " + cmp.Or(out.Error, out.Waiting, "it has not taken effect there yet")
		fault = cmp.Or(fault, holdup.Reason{Kind: holdup.Failed, Path: h.removal.Path, Cause: "its removal is not done"})
	}
	if h.err != nil && fault.IsZero() {
		fault = holdup.Reason{Kind: holdup.NoAnswer, Cause: h.err.Error()}
		out.Error = fault.String()
	}
	out.Reason, out.WaitReason = reasons.Message(fault), reasons.Message(waiting)
}

// message makes the answer to a caller. It has no version of paths that the caller may not read. What holds a host up can
// name other paths of its mirrors, so only callers that may know all paths see it.
func (h *hostProgress) message(c *access.Caller, p *acl.Policy) *apiv1.HostProgress {
	out := &apiv1.HostProgress{Name: h.name, PeerId: h.key.String(), Unmirrored: h.unmirrored(), Paths: int64(len(h.placed))}
	h.explain(out, c, p)
	var shown record.Version
	lowest := progress.StageTriggered
	for i, r := range h.last.Of {
		if r.Stage >= progress.StageStored {
			out.Stored++
		}
		if r.Stage >= progress.StageMirrored {
			out.Mirrored++
		}
		if r.Stage >= progress.StageTriggered {
			out.Triggered++
		}
		if !r.Unmirrored || out.Unmirrored || r.Stage < progress.StageStored {
			lowest = min(lowest, r.Stage)
		}
		if r.Shown.Compare(shown) > 0 && c.MayRead(p, h.placed[i].Path) {
			shown = r.Shown
		}
	}
	if h.whole {
		out.Stored *= out.Paths
	}
	if len(h.last.Of) > 0 {
		out.Stage = apiv1.Stage(lowest)
	}
	if !shown.IsZero() {
		out.Version = shown.String()
	}
	if h.live != nil && !slices.ContainsFunc(h.placed, func(v progress.PathVersion) bool { return !c.MayRead(p, v.Path) }) {
		out.Live = new("")
		if !h.live.IsZero() {
			out.Live = new(h.live.String())
		}
	}
	return out
}

// Rollout reports how far all hosts are with the versions that this host shows below a path. It serves `hosts PATH`; despite its
// released name, it has nothing to do with package rollout.
func (q *Querier) Rollout(ctx context.Context, r *connect.Request[apiv1.RolloutRequest]) (*connect.Response[apiv1.RolloutResponse], error) {
	timeout, err := timeoutOf(r.Msg.GetTimeout(), DefaultTimeout)
	if err != nil {
		return nil, err
	}
	if paths := r.Msg.GetUsesOf(); len(paths) > 0 {
		return q.uses(ctx, paths, timeout)
	}
	b, err := q.values.Open(ctx, r.Msg.GetPath())
	if err != nil {
		return nil, err
	}
	placed, deleted, err := shownBelow(ctx, b)
	b.Close()
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	if r.Msg.GetRemovals() && errors.Is(err, crdtstore.ErrNotFound) {
		err = cmp.Or(q.checkEmptied(ctx, b.Prefix), err)
	}
	if err != nil {
		return nil, err
	}
	out := &apiv1.RolloutResponse{Paths: int64(len(placed)), Deleted: deleted}
	var newest record.Version
	for _, p := range placed {
		if p.Version.Compare(newest) > 0 {
			newest = p.Version
		}
	}
	out.Version = newest.String()
	forValues := ctx
	if r.Msg.GetTimeout() != nil { // it holds for slow members, too
		forValues, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	hosts := q.withoutStopped(q.readersOf(placed))
	var all sync.WaitGroup
	for _, h := range hosts {
		all.Go(func() {
			ctx, cancel := q.withPatience(forValues, h.key, timeout)
			defer cancel()
			h.last, h.err = q.look(ctx, h)
		})
	}
	all.Wait()
	if r.Msg.GetRemovals() {
		behind := func(h *hostProgress) bool {
			return h.err != nil || !h.last.Fault.IsZero() || !h.last.Done(progress.StageTriggered)
		}
		if err := q.checkRemovals(ctx, b.Prefix, slices.DeleteFunc(slices.Clone(hosts), behind)); err != nil {
			return nil, err
		}
	}
	q.askWhyWaiting(ctx, hosts)
	if r.Msg.GetRemovals() { // `hosts PATH` wants all; a rollout asks often, and acts on the answer at once
		q.askLive(ctx, hosts, deleted, timeout)
	}
	for _, h := range hosts {
		out.Hosts = append(out.Hosts, h.message(access.CallerOf(ctx), q.values.Store.Policy()))
	}
	return connect.NewResponse(out), nil
}

// look asks a host once where it stands, and does not wait for one that is off. An agent that has just started cannot tell yet, because
// it is still dialling.
func (q *Querier) look(ctx context.Context, h *hostProgress) (progress.Progress, error) {
	if h.key != q.own.Self && time.Since(q.started) > DefaultTimeout {
		if err := q.own.Peers.Reach(ctx, h.key); errors.Is(err, p2p.ErrNotConnected) {
			return progress.Progress{}, err
		}
	}
	return q.ask(ctx, h, progress.StageNone)
}

// shownBelow returns the current versions at and below a prefix. If the prefix is a deleted path, it returns the version of the
// delete.
func shownBelow(ctx context.Context, b *kv.Reading) (placed []progress.PathVersion, deleted bool, err error) {
	err = b.Each(ctx, false, func(i crdtstore.Item) error {
		if len(placed) == maxRolloutPaths {
			return &api.Error{Code: api.CodeTooLarge, Message: fmt.Sprintf("more than %d entries at and below %s", maxRolloutPaths, b.Prefix),
				Hint: "name a prefix further down"}
		}
		placed = append(placed, progress.PathVersion{Path: i.Path, Version: i.Version})
		return nil
	})
	if err != nil || len(placed) > 0 || b.Prefix == "/" {
		return placed, false, err
	}
	v, _, err := b.Shown(b.Prefix)
	if err == nil && v.IsZero() {
		err = fmt.Errorf("%s: %w", b.Prefix, crdtstore.ErrNotFound)
	}
	return []progress.PathVersion{{Path: b.Prefix, Version: v}}, true, err
}
