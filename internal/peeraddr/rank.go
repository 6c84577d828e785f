package peeraddr

import (
	"bufio"
	"cmp"
	"io"
	"net"
	"os"
	"slices"
	"strings"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// Tokens and address records have room for some addresses only, and a host may have hundreds. The rank of an address says how likely
// other hosts are to reach it.
const (
	rankDefault  = -1 // on the interface of a default route
	rankOther    = 0
	rankLoopback = 1 // a service address on lo, which many hosts share behind a load balancer
)

// sortByRank puts the best addresses first, and keeps the transports of one IP address together. ranks is by IP address.
func sortByRank(addrs []ma.Multiaddr, ranks map[string]int) {
	first := map[string]int{}
	for i, a := range slices.Backward(addrs) {
		first[a[0].Value()] = i
	}
	slices.SortStableFunc(addrs, func(a, b ma.Multiaddr) int {
		x, y := a[0].Value(), b[0].Value()
		return cmp.Or(ranks[x]-ranks[y], first[x]-first[y])
	})
}

// hostRanks returns the ranks of this host's IP addresses. Those that it cannot find out are rankOther.
func hostRanks() map[string]int {
	routed := slices.Concat(readDefaults("/proc/net/route", defaultsIPv4), readDefaults("/proc/net/ipv6_route", defaultsIPv6))
	interfaces, _ := net.Interfaces()
	ranks := map[string]int{}
	for _, one := range interfaces {
		var rank int
		switch {
		case one.Flags&net.FlagLoopback != 0:
			rank = rankLoopback
		case slices.Contains(routed, one.Name):
			rank = rankDefault
		default:
			continue // each call of Addrs reads the addresses of all interfaces
		}
		addrs, _ := one.Addrs()
		for _, a := range addrs {
			if ip, err := manet.FromNetAddr(a); err == nil {
				ranks[ip[0].Value()] = rank
			}
		}
	}
	return ranks
}

// defaultsIPv4 and defaultsIPv6 return the interface of a line of the kernel's routing table, if it is a default route.
func defaultsIPv4(fields []string) (name string, ok bool) {
	if len(fields) < 8 {
		return "", false
	}
	return fields[0], fields[7] == "00000000" // the mask
}

func defaultsIPv6(fields []string) (name string, ok bool) {
	if len(fields) < 10 {
		return "", false
	}
	return fields[9], fields[1] == "00" // the length of the prefix
}

// readDefaults returns the interfaces of the default routes in a routing table.
func readDefaults(file string, isDefault func(fields []string) (name string, ok bool)) (names []string) {
	const most = 256 << 10 // bytes: a router has a million routes
	f, err := os.Open(file)
	if err != nil {
		return nil
	}
	defer f.Close() //nolint:errcheck // it was only read
	for lines := bufio.NewScanner(io.LimitReader(f, most)); lines.Scan(); {
		if name, ok := isDefault(strings.Fields(lines.Text())); ok {
			names = append(names, name)
		}
	}
	return names
}
