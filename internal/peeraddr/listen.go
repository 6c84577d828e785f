package peeraddr

import (
	"fmt"
	"net"
	"strconv"
	"strings"
)

// CheckListen returns an error unless s is HOST:PORT, or an address that ParseListen takes.
func CheckListen(s string) error {
	if strings.HasPrefix(s, "/") {
		_, err := ParseListen(s)
		return err
	}
	_, port, _ := net.SplitHostPort(s) // the port is empty after an error
	if _, err := strconv.ParseUint(port, 10, 16); err != nil {
		return fmt.Errorf("listen address %q: want host:port or a multiaddr", s)
	}
	return CheckHost(s)
}

// ResolveListen returns listen addresses as multiaddresses. HOST:PORT stands for TCP and QUIC at that port, and without a host for all
// addresses. A name stands for one of its IP addresses, as in net.Listen.
func ResolveListen(listen ...string) (resolved []string, err error) {
	for _, s := range listen {
		host, port, err := net.SplitHostPort(s)
		if err != nil || strings.HasPrefix(s, "/") {
			resolved = append(resolved, s)
			continue
		}
		ips := []net.IP{net.IPv4zero, net.IPv6zero}
		if host != "" {
			found, err := net.ResolveIPAddr("ip", host)
			if err != nil {
				return nil, fmt.Errorf("listen on %s: %w", s, err)
			}
			ips = []net.IP{found.IP}
		}
		for _, ip := range ips {
			at := "/ip6/" + ip.String()
			if ip.To4() != nil {
				at = "/ip4/" + ip.String()
			}
			resolved = append(resolved, at+"/tcp/"+port, at+"/udp/"+port+"/quic-v1")
		}
	}
	return resolved, nil
}
