package nethost

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"github.com/quic-go/quic-go"

	"syncagent/internal/peeraddr"
)

// Lookup finds the IP addresses of a name, as net.Resolver.LookupIP does.
type Lookup func(ctx context.Context, family, name string) ([]net.IP, error)

// families has the family of a Lookup for each kind of name.
var families = map[int]string{ma.P_DNS: "ip", ma.P_DNS4: "ip4", ma.P_DNS6: "ip6"}

func hasName(a ma.Multiaddr) bool { return len(a) > 0 && families[a[0].Code()] != "" }

// Resolve returns an address with IP addresses in place of its name, if it has one. Their order is random, so that a later attempt
// tries others. It takes up to peeraddr.LookupTimeout, so ctx should not have the deadline of a connection.
func (lookup Lookup) Resolve(ctx context.Context, a ma.Multiaddr) ([]ma.Multiaddr, error) {
	if ip, rest, ok := linkLocal(a); ok {
		other, err := standIn(ip)
		if err != nil {
			return nil, err
		}
		first, err := manet.FromIP(other)
		return []ma.Multiaddr{slices.Concat(first, rest)}, err
	}
	if !hasName(a) {
		return []ma.Multiaddr{a}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, peeraddr.LookupTimeout)
	defer cancel()
	ips, err := lookup(ctx, families[a[0].Code()], a[0].Value())
	if err != nil {
		return nil, err
	}
	rand.Shuffle(len(ips), func(i, j int) { ips[i], ips[j] = ips[j], ips[i] })
	var addrs []ma.Multiaddr
	for _, ip := range ips[:min(len(ips), peeraddr.MaxPerPeer)] {
		first, err := manet.FromIP(ip)
		if err != nil {
			return nil, fmt.Errorf("address of %s: %w", a[0].Value(), err)
		}
		addrs = append(addrs, slices.Concat(first, a[1:]))
	}
	return addrs, nil
}

// dialledFor is how long the library keeps the addresses of an attempt. It must differ from peerstore.TempAddrTTL. The library drops such
// addresses shortly after a connection ends, even if a new attempt has just added them.
const dialledFor = time.Minute

// Connect dials a peer at these addresses. Each name is dialled when its lookup has ended, with the whole DialTimeout, and nothing
// waits for a lookup: the library would look up all names first, within the time of the connection.
func Connect(ctx context.Context, h host.Host, lookup Lookup, id peer.ID, addrs []ma.Multiaddr) error {
	ctx, connected := context.WithCancel(ctx)
	defer connected()
	dial := func(addrs []ma.Multiaddr) error {
		ctx, cancel := context.WithTimeout(ctx, DialTimeout)
		defer cancel()
		h.Peerstore().AddAddrs(id, addrs, dialledFor)
		err := h.Connect(ctx, peer.AddrInfo{ID: id})
		if err == nil {
			connected()
		}
		return err
	}
	var plain, names []ma.Multiaddr
	for _, a := range addrs {
		if _, _, hasZone := linkLocal(a); hasZone || hasName(a) {
			names = append(names, a)
		} else {
			plain = append(plain, a)
		}
	}
	errs := make([]error, len(names))
	var all sync.WaitGroup
	for i, a := range names {
		all.Go(func() {
			found, err := lookup.Resolve(ctx, a)
			if err == nil {
				err = dial(found)
			}
			errs[i] = err
		})
	}
	var first []error
	if len(plain) > 0 {
		first = append(first, dial(plain))
	}
	all.Wait()
	errs = append(first, errs...)
	if slices.Contains(errs, nil) {
		return nil
	}
	return errors.Join(errs...)
}

// longTrip is the round trip from which QUIC falls far behind TCP with BBR when packets get lost. quic-go takes every loss for
// congestion, as Reno does.
const longTrip = 100 * time.Millisecond

// BetterByTCP reports whether c is a connection by QUIC over a long line on which the peer also answers by TCP, at the
// port of one of addrs. QUIC wins despite the head start of TCP if a packet is lost, or if the line comes back in the middle of an attempt.
func (t TCP) BetterByTCP(ctx context.Context, key crypto.PrivKey, c network.Conn, addrs []ma.Multiaddr) bool {
	var overQUIC *quic.Conn
	byTCP, _ := peeraddr.ByTransport(addrs)
	if len(byTCP) == 0 || !c.As(&overQUIC) || overQUIC.ConnectionStats().MinRTT < longTrip {
		return false
	}
	id, _, err := t.Probe(ctx, key, net.JoinHostPort(c.RemoteMultiaddr()[0].Value(), byTCP[0][1].Value()))
	return err == nil && id == c.RemotePeer()
}
