package registration

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/sync/spec"
)

// withAddress returns texts with the address of this host in place of {address}. Network is that of the entry.
func withAddress(network string, texts ...string) ([]string, error) {
	if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, spec.Address) }) {
		return texts, nil
	}
	address, err := hostAddress(network)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", spec.Address, err)
	}
	filled := make([]string, len(texts))
	for i, text := range texts {
		filled[i] = fillAddress(text, address)
	}
	return filled, nil
}

// fillAddress puts an IPv6 address in brackets where a port follows.
func fillAddress(text string, address netip.Addr) string {
	if address.Is6() {
		text = strings.ReplaceAll(text, spec.Address+":", "["+spec.Address+"]:")
	}
	return strings.ReplaceAll(text, spec.Address, address.String())
}

func hostAddress(network string) (netip.Addr, error) {
	addresses, err := readAddresses()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read the addresses of this host: %w", err)
	}
	if network != "" {
		within, err := netip.ParsePrefix(network)
		if err != nil {
			return netip.Addr{}, err
		}
		return addressIn(within, addresses)
	}
	routes, err := readDefaultRoutes(unix.AF_INET)
	if err == nil && len(routes) == 0 {
		routes, err = readDefaultRoutes(unix.AF_INET6)
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read the routes of this host: %w", err)
	}
	return addressOf(routes, addresses)
}

// deviceAddress is a lasting address of a network interface.
type deviceAddress struct {
	netip.Prefix
	device    uint32
	secondary bool // the kernel sends from another address of the same subnet
}

// route is one way out of a default route.
type route struct {
	ipv6            bool
	metric, device  uint32
	gateway, source netip.Addr // either may be missing
}

// addressIn returns the only address in a network.
func addressIn(network netip.Prefix, addresses []deviceAddress) (netip.Addr, error) {
	var found []netip.Addr
	for _, a := range addresses {
		if network.Contains(a.Addr()) {
			found = append(found, a.Addr())
		}
	}
	return onlyAddress(found, "in "+network.String())
}

// addressOf returns the only address from which the routes with the lowest metric send.
func addressOf(routes []route, addresses []deviceAddress) (netip.Addr, error) {
	if len(routes) == 0 {
		return netip.Addr{}, errors.New("this host has no default route: set `network` in the entry")
	}
	var found []netip.Addr
	for _, r := range routes {
		if !slices.ContainsFunc(routes, func(other route) bool { return other.metric < r.metric }) {
			found = append(found, r.sources(addresses)...)
		}
	}
	return onlyAddress(found, "for its default route")
}

// sources returns the addresses from which a route may send. Those in the subnet of its gateway come first.
func (r route) sources(addresses []deviceAddress) []netip.Addr {
	if r.source.IsValid() {
		return []netip.Addr{r.source}
	}
	var all, nearGateway []netip.Addr
	for _, a := range addresses {
		if a.device != r.device || a.secondary || a.Addr().Is6() != r.ipv6 || !a.Addr().IsGlobalUnicast() {
			continue
		}
		all = append(all, a.Addr())
		if a.Contains(r.gateway) {
			nearGateway = append(nearGateway, a.Addr())
		}
	}
	if len(nearGateway) > 0 {
		return nearGateway
	}
	return all
}

func onlyAddress(found []netip.Addr, where string) (netip.Addr, error) {
	slices.SortFunc(found, netip.Addr.Compare)
	found = slices.Compact(found)
	switch len(found) {
	case 0:
		return netip.Addr{}, fmt.Errorf("this host has no address %s: set `network` in the entry to one of its networks", where)
	case 1:
		return found[0], nil
	}
	return netip.Addr{}, fmt.Errorf("this host has several addresses %s, %v: set `network` in the entry so that only one is in it", where, found)
}

// readAddresses leaves out the IPv6 addresses that are temporary, on their way out, or not usable yet.
func readAddresses() (all []deviceAddress, err error) {
	const passing = unix.IFA_F_TEMPORARY | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE
	err = dump(unix.RTM_GETADDR, unix.AF_UNSPEC, unix.RTM_NEWADDR, func(head []byte, attributes map[uint16][]byte) {
		var m unix.IfAddrmsg
		_, _ = binary.Decode(head, binary.NativeEndian, &m)
		address, valid := netip.AddrFromSlice(attributes[unix.IFA_LOCAL])
		if !valid { // only a point-to-point link has both, and then this one is the peer's
			address, valid = netip.AddrFromSlice(attributes[unix.IFA_ADDRESS])
		}
		if valid && (address.Is4() || m.Flags&passing == 0) {
			all = append(all, deviceAddress{netip.PrefixFrom(address, int(m.Prefixlen)), m.Index, m.Flags&unix.IFA_F_SECONDARY != 0})
		}
	})
	return all, err
}

// readDefaultRoutes returns those of the main table.
func readDefaultRoutes(family int) (all []route, err error) {
	err = dump(unix.RTM_GETROUTE, family, unix.RTM_NEWROUTE, func(head []byte, attributes map[uint16][]byte) {
		var m unix.RtMsg
		_, _ = binary.Decode(head, binary.NativeEndian, &m)
		if int(m.Family) != family || m.Dst_len != 0 || m.Table != unix.RT_TABLE_MAIN || m.Type != unix.RTN_UNICAST {
			return
		}
		r := route{ipv6: family == unix.AF_INET6}
		_, _ = binary.Decode(attributes[unix.RTA_PRIORITY], binary.NativeEndian, &r.metric) // a missing one is 0
		_, _ = binary.Decode(attributes[unix.RTA_OIF], binary.NativeEndian, &r.device)
		r.gateway, _ = netip.AddrFromSlice(attributes[unix.RTA_GATEWAY])
		r.source, _ = netip.AddrFromSlice(attributes[unix.RTA_PREFSRC])
		hops := attributes[unix.RTA_MULTIPATH]
		if len(hops) == 0 {
			all = append(all, r)
		}
		for len(hops) > 0 {
			var hop unix.RtNexthop
			size, err := binary.Decode(hops, binary.NativeEndian, &hop)
			if err != nil || int(hop.Len) < size || int(hop.Len) > len(hops) {
				return
			}
			r.device, hops = uint32(hop.Ifindex), hops[hop.Len:]
			all = append(all, r)
		}
	})
	return all, err
}

// dump asks the kernel for a table, and calls fn for each of its rows, which are messages of the given kind.
func dump(request, family int, kind uint16, fn func(head []byte, attributes map[uint16][]byte)) error {
	table, err := syscall.NetlinkRIB(request, family)
	if err != nil {
		return err
	}
	messages, err := syscall.ParseNetlinkMessage(table)
	if err != nil {
		return err
	}
	attributes := map[uint16][]byte{}
	for _, m := range messages {
		if m.Header.Type != kind {
			continue
		}
		list, err := syscall.ParseNetlinkRouteAttr(&m)
		if err != nil {
			return err
		}
		clear(attributes)
		for _, a := range list {
			attributes[a.Attr.Type] = a.Value
		}
		fn(m.Data, attributes)
	}
	return nil
}
