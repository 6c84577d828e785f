package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/progress"
	"syncagent/internal/record"
)

// This file decides which members a wait covers. In a large network, a member can be running without a connection to this host.

// members returns all members: this agent first, the others by name.
func (q *Querier) members() []*hostProgress {
	rights := q.values.Store.Policy()
	hosts := []*hostProgress{{key: q.own.Self, name: q.ownName()}}
	for _, peer := range q.own.Peers.Peers() {
		key, err := record.ParsePublicKey(peer.GetPeerId())
		if err == nil && rights.Member(key) {
			hosts = append(hosts, &hostProgress{key: key, name: PeerName(peer)})
		}
	}
	slices.SortStableFunc(hosts[1:], func(a, b *hostProgress) int { return cmp.Compare(a.name, b.name) })
	return hosts
}

// membersFor returns the members that a request may wait for, whatever they may read.
func (q *Querier) membersFor(ctx context.Context, r *apiv1.WaitRequest) ([]*hostProgress, error) {
	hosts := q.members()
	switch {
	case len(r.GetHosts()) > 0:
		return choose(hosts, r.GetHosts(), q.values.Store.Policy())
	case r.GetConnected():
		return q.connected(hosts, q.undialled(ctx)...), nil
	}
	return q.withoutStopped(hosts), nil
}

// connected leaves out the hosts that are off, or that a network keeps away. Some count as connected anyway.
func (q *Querier) connected(hosts []*hostProgress, anyway ...record.PublicKey) []*hostProgress {
	peers := q.own.Peers.Peers()
	return slices.DeleteFunc(hosts, func(h *hostProgress) bool {
		if h.key == q.own.Self || slices.Contains(anyway, h.key) {
			return false
		}
		return !slices.ContainsFunc(peers, func(p *apiv1.Peer) bool { return p.GetConnected() && p.GetPeerId() == h.key.String() })
	})
}

// undialled returns the members that a wait for connected hosts covers even if this host is not connected to them. In a large network,
// these include the members that are connected now: an idle connection may end at any moment, and its member must not drop out of the wait.
func (q *Querier) undialled(ctx context.Context) []record.PublicKey {
	var running []record.PublicKey
	if q.own.Peers.Sparse() {
		running = q.own.connectedMembers()
	}
	return append(running, q.own.Peers.Undialled(ctx)...)
}

// stillUndialled returns the members in before that can still be reached through others.
func (q *Querier) stillUndialled(ctx context.Context, before []record.PublicKey) []record.PublicKey {
	if len(before) == 0 {
		return nil
	}
	return slices.DeleteFunc(q.undialled(ctx), func(k record.PublicKey) bool { return !slices.Contains(before, k) })
}

// withoutStopped leaves out the invited hosts that have said that they stop and are not connected. Most never come back.
func (q *Querier) withoutStopped(hosts []*hostProgress) []*hostProgress {
	rights, there := q.values.Store.Policy(), q.connected(slices.Clone(hosts))
	return slices.DeleteFunc(hosts, func(h *hostProgress) bool { return rights.Stopped(h.key) && !slices.Contains(there, h) })
}

var errLost = errors.New("it has become unreachable during the wait")

// withoutSilent leaves out the hosts that are no longer connected and have never answered: they may have been off before the write.
// One that has answered was running, and may have failed since.
func (q *Querier) withoutSilent(hosts []*hostProgress, undialled []record.PublicKey, stage progress.Stage) (kept []*hostProgress) {
	there := q.connected(slices.Clone(hosts), undialled...)
	for _, h := range hosts {
		lost := !slices.Contains(there, h)
		if lost && len(h.last.Of) == 0 {
			continue
		}
		if lost && !h.counts(stage) && !h.idle(stage) {
			h.err = errLost
		}
		kept = append(kept, h)
	}
	return kept
}
