package nethost

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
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
)

// The time limits of an attempt to connect.
const (
	DialTimeout    = 15 * time.Second // for a host that answers: the transports give up one that says nothing after 5 s
	knockTimeout   = 5 * time.Second  // as the transports
	connectTimeout = 3 * time.Second  // for a connection: a host that takes one has DialTimeout to answer on it
)

// NobodyError says that nothing has taken a connection by TCP. After other errors of Probe and Secured, a host is there, and may be busy.
type NobodyError struct{ error }

func (e NobodyError) Unwrap() error { return e.error }

// Probe returns the ID of the peer that answers at host:port by TCP, by a handshake that accepts any identity. It proves only
// that the peer holds the key; trust comes from the policy. The handshake shows our own key, so that a peer that refuses us
// logs the right one. A host that takes the connection is there, and may be busy.
func (t TCP) Probe(ctx context.Context, key crypto.PrivKey, to string) (id peer.ID, at ma.Multiaddr, err error) {
	ctx, cancel := context.WithTimeout(ctx, DialTimeout)
	defer cancel()
	s, err := t.Secured(ctx, key, to, noise.ID)
	if err != nil {
		return "", nil, err
	}
	defer s.Close() //nolint:errcheck // nothing is sent on it
	at, err = manet.FromNetAddr(s.RemoteAddr())
	return s.RemotePeer(), at, err
}

// ProbeQUIC returns the ID of the peer that answers at host:port by QUIC.
func ProbeQUIC(ctx context.Context, key crypto.PrivKey, to string) (peer.ID, error) {
	me, err := libp2ptls.NewIdentity(key, timeless())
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

// Secured connects to host:port by TCP, secures the connection by Noise under the protocol name proto, and accepts any peer. ctx
// must have a deadline; the connection ends with it.
func (t TCP) Secured(ctx context.Context, key crypto.PrivKey, to string, proto protocol.ID) (_ sec.SecureConn, err error) {
	secure, err := noise.New(proto, key, muxers)
	if err != nil {
		return nil, err
	}
	anybody, err := secure.WithSessionOptions(noise.DisablePeerIDCheck())
	if err != nil {
		return nil, err
	}
	connecting, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := t.DialContext(connecting, "tcp", to)
	if err != nil {
		return nil, NobodyError{err}
	}
	defer func() {
		if err != nil {
			_ = c.Close()
		}
	}()
	if err := endWith(ctx, c); err != nil {
		return nil, err
	}
	stop := context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Now()) })
	defer stop()
	if err := mss.SelectProtoOrFail(proto, c); err != nil {
		return nil, fmt.Errorf("no libp2p answer at %s: %w", to, err)
	}
	s, err := anybody.SecureOutbound(ctx, c, "")
	if err != nil {
		return nil, err
	}
	return s, endWith(ctx, c)
}

// Knock returns nil if a connection to host:port is taken. That costs the host no handshake.
func (t TCP) Knock(ctx context.Context, to string) error {
	ctx, cancel := context.WithTimeout(ctx, knockTimeout)
	defer cancel()
	c, err := t.DialContext(ctx, "tcp", to)
	if errno, ok := errors.AsType[syscall.Errno](err); ok { // as Cause has it for a dial
		return errno
	}
	if err == nil {
		_ = c.Close() // nothing is sent on it
	}
	return err
}

// Greets reports whether the host at host:port sends its first byte before ctx's deadline. That costs it no handshake.
func (t TCP) Greets(ctx context.Context, to string) bool {
	c, err := t.DialContext(ctx, "tcp", to)
	if err != nil {
		return false
	}
	defer c.Close() //nolint:errcheck // nothing is sent on it
	if endWith(ctx, c) != nil {
		return false
	}
	_, err = c.Read(make([]byte, 1))
	return err == nil
}

// endWith has a connection end with ctx's deadline, which must be there. The handshake of noise takes away what was set before it.
func endWith(ctx context.Context, c net.Conn) error {
	deadline, _ := ctx.Deadline()
	return c.SetDeadline(deadline)
}
