package registration

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/sync/spec"
)

// addressFor returns the address of this host if one of the texts needs it, and otherwise the zero value. Network is that of the entry.
func addressFor(network string, texts ...string) (netip.Addr, error) {
	if !slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(text, spec.Address) }) {
		return netip.Addr{}, nil
	}
	address, err := hostAddress(network)
	if err != nil {
		return netip.Addr{}, fmt.Errorf("%s: %w", spec.Address, err)
	}
	return address, nil
}

// fillAddress puts an IPv6 address in brackets where a port follows, or where it is the host of a URL.
func fillAddress(text string, address netip.Addr) string {
	if address.Is6() {
		text = strings.ReplaceAll(text, spec.Address+":", "["+spec.Address+"]:")
		text = strings.ReplaceAll(text, "://"+spec.Address, "://["+spec.Address+"]")
	}
	return strings.ReplaceAll(text, spec.Address, address.String())
}

func hostAddress(network string) (netip.Addr, error) {
	own, err := ownAddresses()
	if err != nil {
		return netip.Addr{}, fmt.Errorf("read the addresses of this host: %w", err)
	}
	if network == "" {
		return defaultSource(own)
	}
	within, err := netip.ParsePrefix(network)
	if err != nil {
		return netip.Addr{}, err
	}
	return sourceIn(within, own)
}

// ownAddresses returns the addresses of this host, each with the length of its subnet.
func ownAddresses() (own []netip.Prefix, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if p, invalid := netip.ParsePrefix(a.String()); invalid == nil {
			own = append(own, p)
		}
	}
	return own, err
}

// faraway has addresses that are reserved for documentation, so they take the default route. IPv4 comes first. There are several, because
// test networks use such ranges, too.
var faraway = []netip.Addr{
	netip.MustParseAddr("203.0.113.1"), netip.MustParseAddr("198.51.100.1"), netip.MustParseAddr("192.0.2.1"),
	netip.MustParseAddr("2001:db8::1"), netip.MustParseAddr("3fff::1"),
}

// defaultSource returns the address from which the kernel sends by the default route.
func defaultSource(own []netip.Prefix) (netip.Addr, error) {
	for _, target := range faraway {
		if slices.ContainsFunc(own, func(subnet netip.Prefix) bool { return subnet.Contains(target) }) {
			continue
		}
		source := sourceByDefaultRoute(target)
		if source.IsGlobalUnicast() {
			return source, nil
		}
		if source.IsValid() {
			return netip.Addr{}, errNoAddress("for its default route")
		}
	}
	return netip.Addr{}, errors.New("this host has no default route: set `network` in the entry")
}

// sourceByDefaultRoute is sourceTowards for the interfaces that have a default route. A VPN that takes all traffic overrides that route with
// rules or with narrower routes, and a multipath route may choose another link each time. Neither must change the address.
func sourceByDefaultRoute(target netip.Addr) netip.Addr {
	chosen := sourceTowards(target, "")
	if target.Is6() {
		return chosen
	}
	var sources []netip.Addr
	for _, device := range defaultDevices() {
		if source := sourceTowards(target, device); source.IsGlobalUnicast() {
			sources = append(sources, source)
		}
	}
	if len(sources) == 0 || slices.Contains(sources, chosen) {
		return chosen
	}
	return sources[0]
}

// defaultDevices returns the interfaces of the main table's IPv4 default routes, the best first. Of a multipath route it has the first one.
func defaultDevices() (devices []string) {
	table, err := os.Open("/proc/thread-self/net/route")
	if err != nil {
		return nil
	}
	defer table.Close() //nolint:errcheck // read only
	const device, destination, mask, zero = 0, 1, 7, "00000000"
	lines := bufio.NewScanner(table)
	lines.Scan() // the head
	for lines.Scan() {
		route := strings.Fields(lines.Text())
		if len(route) <= mask || route[destination] != zero { // the table is sorted by destination, and may be huge
			break
		}
		if route[mask] == zero {
			devices = append(devices, route[device])
		}
	}
	return devices
}

// sourceIn returns the address from which the kernel sends towards a network. The route there may be missing or lead elsewhere, as for a
// network that is wider than the host's subnet, or only one address. Then the subnets of the host in that network decide.
func sourceIn(network netip.Prefix, own []netip.Prefix) (netip.Addr, error) {
	if source := sourceTowards(neighbour(network, own), ""); network.Contains(source) {
		return source, nil
	}
	var sources, others []netip.Addr
	for _, subnet := range own {
		if !network.Contains(subnet.Addr()) {
			continue
		}
		if source := sourceTowards(neighbour(subnet, own), ""); network.Contains(source) {
			sources = append(sources, source)
		} else if isUsable(subnet.Addr()) {
			others = append(others, subnet.Addr())
		}
	}
	if len(sources) == 0 {
		sources = others
	}
	slices.SortFunc(sources, netip.Addr.Compare)
	sources = slices.Compact(sources)
	switch len(sources) {
	case 0:
		return netip.Addr{}, errNoAddress("in " + network.String())
	case 1:
		return sources[0], nil
	}
	return netip.Addr{}, fmt.Errorf("this host has several addresses in %s, %v, and no route there that chooses one: set `network` in the entry to one subnet",
		network, sources)
}

func errNoAddress(where string) error {
	return fmt.Errorf("this host has no address %s: set `network` in the entry to one of its networks", where)
}

// neighbour returns the first address of a network that is not this host's, or the zero value. Towards an address of its own, such as a
// floating one, the kernel sends from that address.
func neighbour(network netip.Prefix, own []netip.Prefix) netip.Addr {
	for a := network.Masked().Addr().Next(); network.Contains(a); a = a.Next() {
		if !slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == a }) {
			return a
		}
	}
	return netip.Addr{}
}

// preferPublic is IPV6_PREFER_SRC_PUBLIC of RFC 5014: a lasting address comes before a temporary one.
const preferPublic = 2

// sourceTowards returns the address from which the kernel would send to a target, or the zero value if it has no route. Connecting a UDP
// socket sends no packet. Device is the interface to send by, or empty for any.
func sourceTowards(target netip.Addr, device string) netip.Addr {
	if !target.IsValid() {
		return netip.Addr{}
	}
	prepare := func(fd uintptr) {
		if target.Is6() {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // sandboxes without it have no temporary addresses
		}
		if device != "" {
			_ = unix.BindToDevice(int(fd), device) // before Linux 5.7 it needs a privilege, and any interface has to do
		}
	}
	dialer := net.Dialer{Control: func(_, _ string, socket syscall.RawConn) error { return socket.Control(prepare) }}
	const discardPort = 9
	conn, err := dialer.Dial("udp", netip.AddrPortFrom(target, discardPort).String())
	if err != nil {
		return netip.Addr{}
	}
	defer conn.Close() //nolint:errcheck // nothing was sent
	return inPlaceOfFloating(conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap())
}

// isUsable is false for an IPv6 address that is still being checked, or that another host has.
func isUsable(address netip.Addr) bool {
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(address, 0)))
	if err == nil {
		_ = conn.Close() // nothing was sent
	}
	return !errors.Is(err, unix.EADDRNOTAVAIL)
}
