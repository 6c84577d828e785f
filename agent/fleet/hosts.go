package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"syncagent/acl"
	"syncagent/agent/api/reasons"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/server/access"
	"syncagent/crdtstore"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/p2p"
)

// Hosts returns the state of all members. A problem that can name paths is included only if the caller may read them.
func (q *Querier) Hosts(ctx context.Context, r *connect.Request[apiv1.HostsRequest]) (*connect.Response[apiv1.HostsResponse], error) {
	timeout, err := timeoutOf(r.Msg.GetTimeout(), DefaultTimeout)
	if err != nil {
		return nil, err
	}
	c, p := access.CallerOf(ctx), q.own.Store.Policy()
	ask := q.AskHostsPatiently
	if r.Msg.GetTimeout() != nil {
		ask = q.AskHosts
	}
	forReports := ctx
	if end, ok := ctx.Deadline(); ok && r.Msg.GetEcho() { // a line that hangs must leave time for the echo, which tells why
		var cancel context.CancelFunc
		forReports, cancel = context.WithTimeout(ctx, max(timeout, time.Until(end)-echoTimeout))
		defer cancel()
	}
	hosts := SeenBy(ask(forReports, timeout), func(prefix string) bool {
		return c.Control || p != nil && c.MayRead(p, prefix)
	})
	if r.Msg.GetEcho() {
		q.echo(ctx, hosts)
	}
	for _, h := range hosts {
		key, _ := record.ParsePublicKey(h.PeerId) // AskHosts has checked it
		g, _ := p.Guest(key)
		for _, i := range g.By {
			h.Invitations = append(h.Invitations, i.Name)
		}
		h.Stopped = g.Stopped
		h.FollowsHandovers = h.FollowsHandovers || g.FollowsHandovers // heartbeats reach every host, address records may not
	}
	return connect.NewResponse(&apiv1.HostsResponse{Hosts: hosts}), nil
}

// SeenBy returns copies of hosts without the texts that can name paths which the viewer may not read.
func SeenBy(hosts []*apiv1.Host, mayRead func(prefix string) bool) []*apiv1.Host {
	out := make([]*apiv1.Host, len(hosts))
	for i, h := range hosts {
		out[i] = &apiv1.Host{Name: h.Name, PeerId: h.PeerId, Version: h.Version, State: h.State, Error: h.Error, Behind: h.Behind,
			FollowsHandovers: h.FollowsHandovers, LastHeard: h.LastHeard, Stopped: h.Stopped, TooOld: h.TooOld}
		if h.Report != nil {
			out[i].Report = narrowed(h.Report, mayRead)
		}
	}
	return out
}

// Waiting returns the hosts that wait for admission, to callers that may see the policy.
func (q *Querier) Waiting(ctx context.Context, _ *connect.Request[apiv1.WaitingRequest]) (*connect.Response[apiv1.WaitingResponse], error) {
	p := q.own.Store.Policy()
	if p == nil {
		return nil, crdtstore.ErrNoPolicy
	}
	all := q.own.Peers.Waiting()
	for _, h := range q.AskHosts(ctx, DefaultTimeout) {
		all = append(all, h.GetReport().GetWaiting()...)
	}
	out := &apiv1.WaitingResponse{}
	known := map[record.PublicKey]*apiv1.WaitingHost{}
	for _, w := range all {
		key, err := record.ParsePublicKey(w.GetPeerId())
		if err != nil || p.Member(key) || p.Revoked(key) {
			continue
		}
		if acl.LooksLikeKey(w.GetName()) { // it would be taken for the host with that key
			w.Name = ""
		}
		if one := known[key]; one != nil { // two members know it
			one.Name = cmp.Or(one.Name, shortText(w.GetName()))
			continue
		}
		known[key] = &apiv1.WaitingHost{PeerId: w.GetPeerId(), Name: shortText(w.GetName()), Addr: shortText(w.GetAddr()), Since: w.GetSince()}
		out.Hosts = append(out.Hosts, known[key])
	}
	slices.SortStableFunc(out.Hosts, func(a, b *apiv1.WaitingHost) int { return a.GetSince().AsTime().Compare(b.GetSince().AsTime()) })
	return connect.NewResponse(out), nil
}

// AskHosts asks all members at the same time. It returns this agent first, the others by name.
func (q *Querier) AskHosts(ctx context.Context, timeout time.Duration) []*apiv1.Host {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return q.AskHostsPatiently(ctx, timeout)
}

// AskHostsPatiently is AskHosts with more time for members on slow lines and behind relays.
func (q *Querier) AskHostsPatiently(ctx context.Context, usual time.Duration) []*apiv1.Host {
	own, asked := q.ownHost(), time.Now()
	members := q.memberPeers()
	hosts := make([]*apiv1.Host, 1+len(members))
	hosts[0] = own
	var all sync.WaitGroup
	for i, m := range members {
		all.Go(func() { hosts[1+i] = q.askMember(ctx, m, usual, own.GetReport()) })
	}
	all.Wait()
	return q.completed(hosts, func(*apiv1.Host) time.Time { return asked })
}

func (q *Querier) ownHost() *apiv1.Host {
	own := &apiv1.Host{Name: q.ownName(), PeerId: q.own.Self.String(), Version: q.version, FollowsHandovers: true, Report: q.own.report()}
	own.Report.LostS = q.own.lost()
	own.State = stateOfHost(own)
	return own
}

// memberPeer is what the network knows of another member.
type memberPeer struct {
	*apiv1.Peer
	key record.PublicKey
}

func (q *Querier) memberPeers() (members []memberPeer) {
	p := q.own.Store.Policy()
	for _, peer := range q.own.Peers.Peers() {
		key, err := record.ParsePublicKey(peer.GetPeerId())
		if err == nil && p.Member(key) {
			members = append(members, memberPeer{peer, key})
		}
	}
	return members
}

// host returns the member before it has answered.
func (m memberPeer) host() *apiv1.Host {
	return &apiv1.Host{Name: PeerName(m.Peer), PeerId: m.GetPeerId(), Version: m.GetVersion(), FollowsHandovers: m.GetFollowsHandovers()}
}

// askMember asks one member for its report. Own is that of this agent.
func (q *Querier) askMember(ctx context.Context, m memberPeer, usual time.Duration, own *apiv1.HostReport) *apiv1.Host {
	h := m.host()
	if q.own.Store.Policy().Stopped(m.key) && !m.GetConnected() {
		h.State, h.Error = apiv1.HostState_HOST_STATE_AWAY, "its agent was stopped"
		h.Stopped = true
		return h
	}
	ctx, cancel := q.withPatience(ctx, m.key, usual)
	defer cancel()
	answer, err := q.own.Peers.Report(ctx, m.key)
	describe(h, answer, err, m.GetEqual(), own)
	if h.Report == nil && !m.GetConnected() && !errors.Is(err, p2p.ErrSlowRelayed) {
		h.State, h.Error = apiv1.HostState_HOST_STATE_AWAY, m.GetError()
	}
	return h
}

// completed adds to the answers, of which this agent's is first, what is known only after them, and sorts the others by name.
func (q *Querier) completed(hosts []*apiv1.Host, asked func(*apiv1.Host) time.Time) []*apiv1.Host {
	for _, peer := range q.own.Peers.Peers() { // those that answered over others have said their version by now
		if i := slices.IndexFunc(hosts, func(h *apiv1.Host) bool { return h.PeerId == peer.GetPeerId() }); i > 0 {
			hosts[i].Version = peer.GetVersion()
			hosts[i].TooOld = isTooOld(hosts[i])
			if hosts[i].State == apiv1.HostState_HOST_STATE_AWAY && peer.GetConnected() { // it was dialled for the question
				hosts[i].State = apiv1.HostState_HOST_STATE_SILENT
				hosts[i].Error = "no answer in time"
			}
		}
	}
	noteLastHeard(hosts, asked)
	slices.SortStableFunc(hosts[1:], func(a, b *apiv1.Host) int { return cmp.Compare(a.Name, b.Name) })
	return hosts
}

// describe takes the answer of one member. Equal reports whether its connection has shown the same blocks as this agent, whose report is own.
func describe(h *apiv1.Host, answer []byte, err error, equal bool, own *apiv1.HostReport) {
	report := &apiv1.HostReport{}
	switch {
	case err != nil:
		h.Error, h.State = err.Error(), apiv1.HostState_HOST_STATE_SILENT
		return
	case proto.Unmarshal(answer, report) != nil:
		h.Error, h.State = "its answer cannot be read", apiv1.HostState_HOST_STATE_SILENT
		return
	}
	reasons.FromV010(report, report.GetRevision() < revision)
	h.Report = narrowed(report, func(string) bool { return true })
	h.Report.Waiting = report.GetWaiting()
	h.Report.LostS = report.GetLostS()
	if !equal && report.GetBlockDigest() != own.GetBlockDigest() {
		h.Behind = max(0, own.GetBlocks()-report.GetBlocks())
	}
	h.State = stateOfHost(h)
}

// stateOfHost sums up a report. A value that no host has is listed as a problem, but is not the fault of the host that reports it.
func stateOfHost(h *apiv1.Host) apiv1.HostState {
	ofHost := func(a *apiv1.Alarm) bool { return a.GetCode() != alarmcode.EntryLost }
	switch r := h.GetReport(); {
	case slices.ContainsFunc(r.GetAlarms(), ofHost):
		return apiv1.HostState_HOST_STATE_ALARM
	case h.GetBehind() > 0 || r.GetMissingEntries() > 0 || !r.GetReady():
		return apiv1.HostState_HOST_STATE_BEHIND
	}
	return apiv1.HostState_HOST_STATE_OK
}
