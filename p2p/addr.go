package p2p

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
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
