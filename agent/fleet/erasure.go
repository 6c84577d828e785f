package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/hostquestion"
	"syncagent/agent/kv"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/text/shell"
)

// erasingHost is a member with its answer. Without one, it was skipped.
type erasingHost struct {
	key    record.PublicKey
	name   string
	gone   bool // it is invited, has said that it stops, and is not connected
	answer *apiv1.ErasureAnswer
}

// Confirm asks each member once whether it has carried out an erasure.
func (q *Querier) Confirm(ctx context.Context, r *connect.Request[apiv1.ConfirmErasureRequest]) (*connect.Response[apiv1.ConfirmErasureResponse], error) {
	ctx, cancel := q.values.UntilStop(ctx)
	defer cancel()
	if _, err := parseErasureQuestion(r.Msg.GetQuestion()); err != nil {
		return nil, kv.BadRequest("question: %v", err)
	}
	knowsMembers := !q.own.Store.Unsynced() && q.awaitMembers(ctx, 0)
	rights := q.own.Store.Policy()
	if rights == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	hosts := q.erasingHosts(rights)
	var all sync.WaitGroup
	for _, h := range hosts {
		if !slices.Contains(r.Msg.GetSkip(), h.key.String()) {
			all.Go(func() { h.answer = q.askErasure(ctx, h, r.Msg.GetQuestion()) })
		}
	}
	all.Wait()

	out, caller := &apiv1.ConfirmErasureResponse{}, access.CallerOf(ctx)
	for _, h := range hosts {
		out.Hosts = append(out.Hosts, h.message(func(prefix string) bool { return caller.Control || caller.MayRead(rights, prefix) }))
		if h.gone && h.answer != nil && !rights.Permanent(h.key) {
			out.Departed = append(out.Departed, h.key.String())
		}
		if h.answer.GetShowsSingle() {
			out.ShowsSingle = append(out.ShowsSingle, h.key.String())
		}
		if h.answer.GetPolicySerial() > rights.Serial() {
			out.NewerPolicy = append(out.NewerPolicy, h.key.String())
		}
	}
	if !knowsMembers || len(out.NewerPolicy) > 0 {
		own := out.Hosts[0]
		own.Confirmed = false
		own.Reasons = append(own.Reasons, &apiv1.ErasureReason{
			Code: string(erasure.Behind), Detail: "it may not know all members: it lacks the newest policy, or has not synced yet",
		})
	}
	return connect.NewResponse(out), nil
}

// erasingHosts returns this agent, and then all other members of a policy by name.
func (q *Querier) erasingHosts(rights *acl.Policy) []*erasingHost {
	peers := map[string]*apiv1.Peer{}
	for _, p := range q.own.Peers.Peers() {
		peers[p.GetPeerId()] = p
	}
	hosts := []*erasingHost{{key: q.own.Self, name: q.ownName()}}
	for _, key := range rights.Members() {
		if key == q.own.Self {
			continue
		}
		p := peers[key.String()]
		name := cmp.Or(PeerName(p), rights.Alias(key), key.String())
		hosts = append(hosts, &erasingHost{key: key, name: name, gone: rights.Stopped(key) && !p.GetConnected()})
	}
	slices.SortStableFunc(hosts[1:], func(a, b *erasingHost) int { return cmp.Compare(a.name, b.name) })
	return hosts
}

// askErasure returns the answer of a host, or one that says why there is none.
func (q *Querier) askErasure(ctx context.Context, h *erasingHost, question *apiv1.ErasureQuestion) *apiv1.ErasureAnswer {
	instead := func(reason erasure.Reason, detail string) *apiv1.ErasureAnswer {
		return &apiv1.ErasureAnswer{Obstacles: []*apiv1.ErasureAnswer_Obstacle{{Code: string(reason), Detail: detail}}}
	}
	usual := erasureTime
	if end, ok := ctx.Deadline(); ok {
		usual = min(usual, time.Until(end)/2) // the caller must still get the answer
	}
	ctx, cancel := q.withPatience(ctx, h.key, usual)
	defer cancel()
	switch {
	case h.key == q.own.Self:
		return q.own.erasureFor(ctx, h.key, question)
	case h.gone:
		return instead(erasure.Off, "its agent was stopped; if it is gone for good, run: syncagent acl retire "+shell.Quote(h.name))
	}
	answer, err := q.own.Ask(ctx, h.key, &apiv1.HostQuestion{Question: &apiv1.HostQuestion_Erasure{Erasure: question}})
	switch {
	case errors.Is(err, hostquestion.ErrUnreadable):
		return instead(erasure.Failed, hostquestion.ErrUnreadable.Error())
	case err != nil:
		return instead(erasure.Off, err.Error())
	case answer.GetErasure() == nil:
		return instead(erasure.EarlierRelease, "it keeps the order, and erases once its agent is upgraded")
	}
	return answer.GetErasure()
}

// message returns what a caller learns of the host.
func (h *erasingHost) message(mayRead func(prefix string) bool) *apiv1.ErasureHost {
	obstacles := h.answer.GetObstacles()
	out := &apiv1.ErasureHost{Name: h.name, PeerId: h.key.String(), Confirmed: len(obstacles) == 0}
	for _, o := range obstacles[:min(len(obstacles), maxObstacles)] {
		reason := &apiv1.ErasureReason{Code: shortText(o.GetCode())}
		prefix, err := record.CleanPrefix(o.GetDetailOf())
		if o.GetDetailOf() == "" || (err == nil && mayRead(prefix)) {
			reason.Detail = shortText(o.GetDetail())
		}
		out.Reasons = append(out.Reasons, reason)
	}
	return out
}
