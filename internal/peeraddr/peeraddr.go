// Package peeraddr parses and checks the addresses of agents: those to listen on, to announce, and to dial first.
//
// ResolveListen and Reachable look up the names in listen addresses. Expand and Reachable ask the kernel for the addresses of
// this host. Nothing else blocks.
package peeraddr

import (
	"cmp"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

const (
	// MaxPerPeer is how many addresses of one peer are kept and dialled.
	MaxPerPeer = 16

	defaultPort = "7424"

	// maxLabel is the longest part of a name in the DNS. A longer word may be a token that was pasted in the wrong place.
	maxLabel = 63
)

// LookupTimeout is the time for looking up a name. It is no part of the time for a connection: the system's resolver waits five
// seconds for each name server that is down, and again for each search domain.
const LookupTimeout = 30 * time.Second

// Target is a parsed bootstrap or announce address.
type Target struct {
	Text  string       // as it was written
	Addr  ma.Multiaddr // without /p2p
	ID    peer.ID      // empty if any peer there will do
	Found peer.ID      // without an ID: the peer that answered there last
}

// Peer returns the peer at the address, if it is known.
func (t Target) Peer() peer.ID { return cmp.Or(t.ID, t.Found) }

// ParseBootstrap parses a bootstrap address: a multiaddr of TCP with or without /p2p/ID, one of QUIC with /p2p/ID, or host:port,
// which means TCP. QUIC needs the ID because only a TCP handshake can ask a peer for it.
func ParseBootstrap(s string) (Target, error) {
	t, err := ParseAnnounce(s)
	if err == nil && t.ID == "" && Transport(t.Addr) != "tcp" {
		return t, fmt.Errorf("address %q: a QUIC address needs /p2p/ID at its end", s)
	}
	return t, err
}

// ParseAnnounce parses an address at which others reach an agent: any bootstrap address, or QUIC without /p2p/ID.
func ParseAnnounce(s string) (Target, error) {
	t := Target{Text: s}
	if !strings.HasPrefix(s, "/") {
		a, err := fromHostPort(s)
		t.Addr = a
		return t, err
	}
	a, err := ma.NewMultiaddr(s)
	if err != nil {
		return t, fmt.Errorf("address %q: %w", s, err)
	}
	if Transport(a) == "" {
		return t, fmt.Errorf("address %q: want TCP or QUIC, like /dns4/HOST/tcp/PORT or /ip4/ADDRESS/udp/PORT/quic-v1/p2p/ID", s)
	}
	t.Addr, t.ID = peer.SplitAddr(a)
	return t, nil
}

// WithPort adds the default port to a host name or an IP address. Anything else stays as it is, for ParseBootstrap to judge.
func WithPort(s string) string {
	host := strings.Trim(s, "[]")
	address := net.JoinHostPort(host, defaultPort)
	isName := host != "" && !strings.ContainsAny(host, ":/") && CheckHost(address) == nil
	tooLong := slices.ContainsFunc(strings.Split(host, "."), func(label string) bool { return len(label) > maxLabel })
	if net.ParseIP(host) != nil || isName && !tooLong {
		return address
	}
	return s
}

// fromHostPort returns host:port as a multiaddr.
func fromHostPort(s string) (ma.Multiaddr, error) {
	host, port, err := net.SplitHostPort(s)
	if err != nil {
		return nil, fmt.Errorf("address %q: want host:port or a multiaddr", s)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return nil, fmt.Errorf("address %q: bad port", s)
	}
	kind := "dns"
	if ip := net.ParseIP(host); ip != nil {
		kind = "ip6"
		if ip.To4() != nil {
			kind = "ip4"
		}
	}
	a, err := ma.NewMultiaddr("/" + kind + "/" + host + "/tcp/" + port)
	if err != nil {
		return nil, fmt.Errorf("address %q: %w", s, err)
	}
	return a, nil
}

// ParseListen parses an address to listen on, such as /ip4/0.0.0.0/tcp/7424 or /ip4/0.0.0.0/udp/7424/quic-v1.
func ParseListen(s string) (ma.Multiaddr, error) {
	a, err := ma.NewMultiaddr(s)
	if err != nil {
		return nil, fmt.Errorf("listen address %q: %w", s, err)
	}
	if kind := Transport(a); kind == "" || !manet.IsThinWaist(a) {
		return nil, fmt.Errorf("listen address %q: want /ip4/ADDRESS/tcp/PORT or /ip4/ADDRESS/udp/PORT/quic-v1 (or ip6)", s)
	}
	return a, nil
}

// CheckHost returns an error for a host, with or without a port, that no name server can know, such as "user@db1" or "256.1.1.1".
func CheckHost(s string) error {
	host, _, _ := net.SplitHostPort(s) // empty for a multiaddr
	if !strings.ContainsAny(s, ":/") {
		host = s
	}
	if host == "" || net.ParseIP(host) != nil {
		return nil
	}
	last := host[strings.LastIndexByte(host, '.')+1:]
	if _, err := strconv.Atoi(last); err == nil || strings.ContainsAny(host, " \t@,;\"'*?$") {
		return fmt.Errorf("%q is neither a host name nor an IP address", host)
	}
	return nil
}

// CheckBootstrap returns the error of ParseBootstrap.
func CheckBootstrap(s string) error {
	_, err := ParseBootstrap(s)
	return err
}

// CheckAnnounce returns the error of ParseAnnounce.
func CheckAnnounce(s string) error {
	_, err := ParseAnnounce(s)
	return err
}

// Transport returns "tcp" or "quic", or "" for an address that agents cannot use.
func Transport(a ma.Multiaddr) string {
	var names []string
	for _, c := range a {
		names = append(names, c.Protocol().Name)
	}
	switch rest := strings.Join(names[min(1, len(names)):], " "); rest {
	case "tcp", "tcp p2p":
		return "tcp"
	case "udp quic-v1", "udp quic-v1 p2p":
		return "quic"
	default:
		return ""
	}
}

// ByTransport splits addresses into TCP and QUIC, in their order.
func ByTransport(addrs []ma.Multiaddr) (byTCP, byQUIC []ma.Multiaddr) {
	for _, a := range addrs {
		if Transport(a) == "tcp" {
			byTCP = append(byTCP, a)
		} else {
			byQUIC = append(byQUIC, a)
		}
	}
	return byTCP, byQUIC
}
