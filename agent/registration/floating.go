package registration

import (
	"encoding/hex"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// inPlaceOfFloating returns the host's own address if the kernel has chosen a floating one, and otherwise the chosen one.
//
// IPv6 has no secondary addresses, so the kernel sends from the newest one of a subnet. A floating address differs from the host's own in
// that keepalived adds it without the check for duplicates.
func inPlaceOfFloating(chosen netip.Addr) netip.Addr {
	if !chosen.Is6() {
		return chosen
	}
	all := ipv6Addresses()
	i := slices.IndexFunc(all, func(a ipv6Address) bool { return a.Addr() == chosen && a.flags&unix.IFA_F_NODAD != 0 })
	if i < 0 {
		return chosen
	}
	const notLasting = unix.IFA_F_NODAD | unix.IFA_F_TEMPORARY | unix.IFA_F_DEPRECATED | unix.IFA_F_TENTATIVE
	var own []netip.Addr
	for _, a := range all {
		if a.device == all[i].device && a.Contains(chosen) && a.flags&notLasting == 0 {
			own = append(own, a.Addr())
		}
	}
	if len(own) == 0 {
		return chosen
	}
	return slices.MinFunc(own, netip.Addr.Compare)
}

// ipv6Address is an address of an interface, with the length of its subnet.
type ipv6Address struct {
	netip.Prefix
	device, flags int
}

// ipv6Addresses returns those of this host, or none if the kernel does not list them.
func ipv6Addresses() (all []ipv6Address) {
	table, _ := os.ReadFile("/proc/thread-self/net/if_inet6")
	for line := range strings.Lines(string(table)) {
		var a ipv6Address
		var digits string
		var bits, scope int
		_, err := fmt.Sscanf(line, "%s %x %x %x %x", &digits, &a.device, &bits, &scope, &a.flags)
		raw, _ := hex.DecodeString(digits) // after an error it is too short
		if address, valid := netip.AddrFromSlice(raw); err == nil && valid {
			a.Prefix = netip.PrefixFrom(address, bits)
			all = append(all, a)
		}
	}
	return all
}
