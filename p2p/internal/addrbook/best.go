package addrbook

import (
	"cmp"
	"net"
	"slices"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/peeraddr"
)

// ForNewHosts returns up to two addresses of the record at which a new host can ask for admission, which takes TCP. Reached is the IP
// address of a connection to the peer, or nil. A peer that has only loopback addresses is in a network on one machine.
func (r Record) ForNewHosts(reached net.IP) []ma.Multiaddr {
	addrs, _ := peeraddr.ByTransport(r.Addrs)
	if remote := slices.DeleteFunc(slices.Clone(addrs), manet.IsIPLoopback); len(remote) > 0 {
		addrs = remote
	}
	untried := func(a ma.Multiaddr) int {
		if ip, err := manet.ToIP(a); err != nil || ip.Equal(reached) { // the peer announces a name because it works
			return 0
		}
		return 1
	}
	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int { return cmp.Compare(untried(a), untried(b)) })
	return addrs[:min(len(addrs), 2)]
}
