package nethost

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
)

// NoRoute reports whether a dial or a lookup has failed because the kernel has no route to the host or to the name server.
// The error alone cannot tell: a host that is off, or a firewall, gives the same ones.
func NoRoute(err error) bool {
	if lookup, ok := errors.AsType[*net.DNSError](err); ok {
		return !lookup.IsNotFound && !reachesNameServer(lookup.Server)
	}
	dial, ok := errors.AsType[*net.OpError](err)
	if !ok || !errors.As(err, new(*os.SyscallError)) || errors.Is(err, syscall.ECONNREFUSED) {
		return false
	}
	to, ok := dial.Addr.(*net.TCPAddr)
	return ok && !hasRoute(to.AddrPort())
}

// hasRoute asks the kernel. Connecting a socket for UDP sends nothing.
func hasRoute(to netip.AddrPort) bool {
	c, err := net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(to))
	if err == nil {
		_ = c.Close()
	}
	return err == nil
}

// reachesNameServer reports whether a lookup could leave this host. A local cache such as systemd-resolved hides the server that it
// asks, as does the resolver of libc. Then any network has to do.
func reachesNameServer(server string) bool {
	at, err := netip.ParseAddrPort(server)
	if err == nil && !at.Addr().IsLoopback() {
		return hasRoute(at)
	}
	all, err := net.Interfaces()
	return err != nil || slices.ContainsFunc(all, isOnline)
}

func isOnline(i net.Interface) bool {
	addrs, _ := i.Addrs() // the interface may be gone
	return i.Flags&net.FlagRunning != 0 && slices.ContainsFunc(addrs, func(a net.Addr) bool {
		ip, ok := a.(*net.IPNet)
		return ok && ip.IP.IsGlobalUnicast()
	})
}
