package nethost

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"syscall"
)

// NoRoute reports whether a dial has failed because the kernel has no route to the host.
// The error alone cannot tell: a host that is off, or a firewall, gives the same ones.
func NoRoute(err error) bool {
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
