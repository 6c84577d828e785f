package gates

import (
	"slices"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

// roster is the other hosts, as a look needs them.
type roster struct {
	hosts     map[wave.ID]p2p.PeerStatus
	readers   []wave.ID // members that may read a part of the change, or may have their own part of its writes
	connected []wave.ID // members

	rights *acl.Policy // of which readers were made
	change string      // the same
}

// updateRoster begins a look. In a large network, listing all members costs more than the rest of a look. So that is repeated only
// for another change or another policy.
func (g *Gate) updateRoster(change string, awaited []mirror.Planned) {
	r, rights := &g.roster, g.Store.Policy()
	isCurrent := change != "" && change == r.change && rights == r.rights && g.turn.Follows()
	asksNobody := change == "" && !g.isSecond() // a second gate also asks about its holds
	peers := g.Peers
	if (isCurrent || asksNobody) && g.Connected != nil {
		peers = g.Connected
	}
	if !isCurrent {
		*r = roster{hosts: map[wave.ID]p2p.PeerStatus{}, rights: rights, change: change}
	}
	r.connected = nil
	source := g.ownSource()
	var ofLock []record.PublicKey
	if g.LockOnly {
		ofLock = g.lockMates()
	}
	for _, p := range peers() {
		if g.LockOnly && !slices.Contains(ofLock, p.Peer) {
			continue
		}
		id := g.place(p.Peer)
		r.hosts[id] = p
		if p.Member && p.Connected {
			r.connected = append(r.connected, id)
		}
		reads := func(a mirror.Planned) bool { return rights.MayReadPath(p.Peer, a.Path) }
		if isCurrent || !p.Member || len(awaited) == 0 {
			continue
		}
		if slices.ContainsFunc(awaited, reads) || len(g.Counterparts(source, p.Peer)) > 0 {
			r.readers = append(r.readers, id)
		}
	}
}
