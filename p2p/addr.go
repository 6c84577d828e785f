package p2p

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	mss "github.com/multiformats/go-multistream"
	"github.com/quic-go/quic-go"

	"syncagent/crdtstore/record"
)

const (
	probeTimeout = 3 * time.Second // for a connection: a host that takes one has dialTimeout to answer on it
	maxPlaces    = 8               // IP addresses of a name that one attempt asks
)

// CheckAddr returns an error unless s can be a bootstrap address: a multiaddr of TCP, with or without /p2p/ID, or of QUIC with
// /p2p/ID, or host:port, which means TCP.
func CheckAddr(s string) error {
	_, err := parseTarget(s)
	return err
}

// CheckAnnounce returns an error unless s can be an announce address. Any bootstrap address can, and QUIC without /p2p/ID, too.
func CheckAnnounce(s string) error {
	_, err := parseAddress(s)
	return err
}

// CheckHost returns an error if an address that CheckAddr accepts has a host that no name server can know, such as "user@db1" or
// "256.1.1.1".
func CheckHost(s string) error {
	host, _, _ := net.SplitHostPort(s) // empty for a multiaddr
	if host == "" || net.ParseIP(host) != nil {
		return nil
	}
	last := host[strings.LastIndexByte(host, '.')+1:]
	if _, err := strconv.Atoi(last); err == nil || strings.ContainsAny(host, " \t@,;\"'*?$") {
		return fmt.Errorf("%q is neither a host name nor an IP address", host)
	}
	return nil
}

// CheckListen returns an error unless s can be listened on: a multiaddr like /ip4/0.0.0.0/tcp/7424 or
// /ip4/0.0.0.0/udp/7424/quic-v1.
func CheckListen(s string) error {
	_, err := parseListen(s)
	return err
}

func parseListen(s string) (ma.Multiaddr, error) {
	a, err := ma.NewMultiaddr(s)
	if err != nil {
		return nil, fmt.Errorf("listen address %q: %w", s, err)
	}
	if kind := transportOf(a); kind == "" || !manet.IsThinWaist(a) {
		return nil, fmt.Errorf("listen address %q: want /ip4/ADDRESS/tcp/PORT or /ip4/ADDRESS/udp/PORT/quic-v1 (or ip6)", s)
	}
	return a, nil
}

// transportOf returns "tcp", "quic" or "".
func transportOf(a ma.Multiaddr) string {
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

// target is a bootstrap address.
type target struct {
	text  string
	addr  ma.Multiaddr // without /p2p
	id    peer.ID      // empty if any peer there will do
	found peer.ID      // then: who answered there last
}

// peer returns who is at the address, as far as that is known.
func (t target) peer() peer.ID { return cmp.Or(t.id, t.found) }

// parseTarget reads a bootstrap address. Only by TCP a peer can be asked for its ID.
func parseTarget(s string) (target, error) {
	t, err := parseAddress(s)
	if err == nil && t.id == "" && transportOf(t.addr) != "tcp" {
		return t, fmt.Errorf("address %q: a QUIC address needs /p2p/ID at its end", s)
	}
	return t, err
}

// parseAddress reads an address at which others reach an agent.
func parseAddress(s string) (target, error) {
	t := target{text: s}
	if !strings.HasPrefix(s, "/") {
		a, err := fromHostPort(s)
		t.addr = a
		return t, err
	}
	a, err := ma.NewMultiaddr(s)
	if err != nil {
		return t, fmt.Errorf("address %q: %w", s, err)
	}
	if transportOf(a) == "" {
		return t, fmt.Errorf("address %q: want TCP or QUIC, like /dns4/HOST/tcp/PORT or /ip4/ADDRESS/udp/PORT/quic-v1/p2p/ID", s)
	}
	t.addr, t.id = peer.SplitAddr(a)
	return t, nil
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

// resolve returns host:port for IP addresses of a TCP address, which may have a host name. Their order is random, so that a later
// attempt asks others.
func (n *Node) resolve(ctx context.Context, a ma.Multiaddr) ([]string, error) {
	if len(a) < 2 {
		return nil, fmt.Errorf("address %s: no host and port", a)
	}
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	network := map[string]string{"dns4": "ip4", "dns6": "ip6"}[a[0].Protocol().Name]
	ips, err := n.lookup(ctx, cmp.Or(network, "ip"), a[0].Value())
	rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
	var places []string
	for _, ip := range ips[:min(len(ips), maxPlaces)] {
		places = append(places, net.JoinHostPort(ip.String(), a[1].Value()))
	}
	return places, err
}

// Answering returns the agent that answers at host:port, by TCP or, if network is "udp", by QUIC. The key is of the asking agent.
func Answering(ctx context.Context, key ed25519.PrivateKey, network, to string) (record.PublicKey, error) {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	priv, err := crypto.UnmarshalEd25519PrivateKey(key)
	if err != nil {
		return record.PublicKey{}, err
	}
	var id peer.ID
	if network == "udp" {
		id, err = probeQUIC(ctx, priv, to)
	} else {
		id, _, err = probe(ctx, priv, to)
	}
	if err != nil {
		return record.PublicKey{}, err
	}
	return record.PublicKeyOf(id)
}

// probeQUIC returns the ID of the peer that answers at host:port by QUIC.
func probeQUIC(ctx context.Context, key crypto.PrivKey, to string) (peer.ID, error) {
	me, err := libp2ptls.NewIdentity(key)
	if err != nil {
		return "", err
	}
	anybody, found := me.ConfigForPeer("")
	c, err := quic.DialAddr(ctx, to, anybody, nil)
	if _, refused := errors.AsType[*quic.ApplicationError](err); err != nil && !refused { // it refuses strangers after the handshake
		return "", err
	}
	if c != nil {
		defer func() { _ = c.CloseWithError(0, "") }()
	}
	return peer.IDFromPublicKey(<-found)
}

// probe returns the ID of the peer that answers at host:port by TCP, by a handshake that accepts any identity. It proves only
// that the peer holds the key; trust comes from the policy. The handshake shows our own key, so that a peer that refuses us
// logs the right one. A host that takes the connection is there, and may be busy.
func probe(ctx context.Context, key crypto.PrivKey, to string) (id peer.ID, at ma.Multiaddr, err error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	s, err := secured(ctx, key, to, noise.ID)
	if err != nil {
		return "", nil, err
	}
	defer s.Close() //nolint:errcheck // nothing is sent on it
	at, err = manet.FromNetAddr(s.RemoteAddr())
	return s.RemotePeer(), at, err
}

// secured connects to host:port by TCP and noise, and takes any peer that answers there.
// The protocol is the name under which the peer offers it.
// The connection ends with ctx's deadline, which must be there.
func secured(ctx context.Context, key crypto.PrivKey, to string, proto protocol.ID) (_ sec.SecureConn, err error) {
	secure, err := noise.New(proto, key, muxers)
	if err != nil {
		return nil, err
	}
	anybody, err := secure.WithSessionOptions(noise.DisablePeerIDCheck())
	if err != nil {
		return nil, err
	}
	d := net.Dialer{Timeout: probeTimeout}
	c, err := d.DialContext(ctx, "tcp", to)
	if err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			_ = c.Close()
		}
	}()
	if err := endWith(ctx, c); err != nil {
		return nil, err
	}
	if err := mss.SelectProtoOrFail(proto, c); err != nil {
		return nil, fmt.Errorf("no libp2p answer at %s: %w", to, err)
	}
	s, err := anybody.SecureOutbound(ctx, c, "")
	if err != nil {
		return nil, err
	}
	return s, endWith(ctx, c)
}

// endWith has a connection end with ctx's deadline, which must be there. The handshake of noise takes away what was set before it.
func endWith(ctx context.Context, c net.Conn) error {
	deadline, _ := ctx.Deadline()
	return c.SetDeadline(deadline)
}

// Reachable returns the addresses at which others reach an agent of this host that listens on these. It leaves out invalid ones.
func Reachable(listen []string) (out []string) {
	var addrs []ma.Multiaddr
	for _, s := range listen {
		if a, err := parseListen(s); err == nil {
			addrs = append(addrs, a)
		}
	}
	for _, a := range reachable(addrs) {
		out = append(out, a.String())
	}
	return out
}

// reachable returns the addresses to send to others. An unspecified IP address stands for all of this host. Link-local ones are left out,
// and loopback ones if there are others.
func reachable(listen []ma.Multiaddr) []ma.Multiaddr {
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
	return good
}
