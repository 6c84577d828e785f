package nethost

import (
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"strconv"

	ma "github.com/multiformats/go-multiaddr"
)

// libp2p dials no link-local IPv6 address, such as fe80::3%eth0. So it is given a stand-in, which the dialer of TCP turns back: the
// same last 64 bits, after a prefix and the index of the interface. The prefix is a part of the site-local range, which is deprecated.
var standIns = netip.MustParsePrefix("fec0:5a61::/32")

// linkLocal returns the address with a zone that a begins with: as a name, which is how host:port is parsed, or as /ip6zone.
func linkLocal(a ma.Multiaddr) (ip netip.Addr, rest ma.Multiaddr, ok bool) {
	var text string
	switch {
	case hasName(a):
		text, rest = a[0].Value(), a[1:]
	case len(a) > 1 && a[0].Code() == ma.P_IP6ZONE:
		text, rest = a[1].Value()+"%"+a[0].Value(), a[2:]
	}
	ip, err := netip.ParseAddr(text)
	return ip, rest, err == nil && ip.Zone() != "" && ip.IsLinkLocalUnicast()
}

// standIn returns the stand-in for a link-local address.
func standIn(ip netip.Addr) (net.IP, error) {
	index, err := strconv.Atoi(ip.Zone())
	if err != nil {
		link, err := net.InterfaceByName(ip.Zone())
		if err != nil {
			return nil, fmt.Errorf("address %s: this host has no interface %q", ip, ip.Zone())
		}
		index = link.Index
	}
	b := ip.As16()
	copy(b[:4], standIns.Addr().AsSlice())
	binary.BigEndian.PutUint32(b[4:], uint32(index))
	return b[:], nil
}

// behindStandIn returns the host:port to dial for one that may have a stand-in.
func behindStandIn(hostPort string) string {
	to, err := netip.ParseAddrPort(hostPort)
	if err != nil || !standIns.Contains(to.Addr()) {
		return hostPort
	}
	b := to.Addr().As16()
	zone := strconv.FormatUint(uint64(binary.BigEndian.Uint32(b[4:])), 10)
	copy(b[:8], []byte{0xfe, 0x80, 0, 0, 0, 0, 0, 0})
	return netip.AddrPortFrom(netip.AddrFrom16(b).WithZone(zone), to.Port()).String()
}
