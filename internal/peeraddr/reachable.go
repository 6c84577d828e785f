package peeraddr

import (
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// Expand turns listen addresses into addresses to send to other hosts. An unspecified IP address stands for all addresses of this
// host. Link-local addresses are left out, and loopback addresses too if there are others.
// Of more than MaxPerPeer addresses, those that others are likely to reach come first.
func Expand(listen []ma.Multiaddr) []ma.Multiaddr {
	addrs, err := manet.ResolveUnspecifiedAddresses(listen, nil)
	if err != nil {
		addrs = listen
	}
	var good, loopback []ma.Multiaddr
	for _, a := range addrs {
		switch {
		case manet.IsIP6LinkLocal(a), manet.IsIPUnspecified(a):
		case manet.IsIPLoopback(a):
			loopback = append(loopback, a)
		default:
			good = append(good, a)
		}
	}
	if len(good) == 0 {
		return loopback
	}
	if len(good) > MaxPerPeer {
		sortByRank(good, hostRanks())
	}
	return good
}

// Reachable is Expand for the texts of a configuration. It leaves out invalid addresses.
func Reachable(listen []string) (out []string) {
	var addrs []ma.Multiaddr
	resolved, _ := ResolveListen(listen...) // no agent starts with a name that has no address
	for _, s := range resolved {
		if a, err := ParseListen(s); err == nil {
			addrs = append(addrs, a)
		}
	}
	for _, a := range Expand(addrs) {
		out = append(out, a.String())
	}
	return out
}
