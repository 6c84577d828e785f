package p2p

import (
	"net"
	"slices"

	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/record"
)

// joinMembers is how many other members a token names. Each host that joins with it stays connected to all of them.
const joinMembers = 5

// MemberAddrs returns addresses of some other members, with their peer IDs. Connected members come first, and among equals those that
// the policy names: they last longer than invited ones.
func (n *Node) MemberAddrs() (addrs []string) {
	if !n.life.hasBegun() {
		return nil
	}
	rights := n.replica.Rights()
	var ranks [4][]record.PublicKey
	for _, k := range rights.Members() {
		rank := 0
		if !n.sessions.hasMember(k) {
			rank += 2
		}
		if rights.Invited(k) {
			rank++
		}
		ranks[rank] = append(ranks[rank], k)
	}
	for _, keys := range ranks {
		shuffled(keys)
	}
	members := 0
	for _, k := range slices.Concat(ranks[:]...) {
		r, known := n.book.Get(k.PeerID())
		usable := known && k != n.me.public && !rights.Stopped(k)
		if !usable || members == joinMembers {
			continue
		}
		var reached net.IP
		if conns := n.host.Network().ConnsToPeer(k.PeerID()); len(conns) > 0 {
			reached, _ = manet.ToIP(conns[0].RemoteMultiaddr())
		}
		best := r.ForNewHosts(reached)
		for _, a := range best {
			addrs = append(addrs, a.String()+"/p2p/"+k.String())
		}
		members += min(len(best), 1)
	}
	return addrs
}
