package nethost

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/sys/pause"
	"syncagent/p2p/limits"
)

// An overloaded host that works on all handshakes at once finishes none before its callers give up and call again. So it answers only a
// few at a time, in the order of their arrival. A handshake keeps its place only while this host is the reason for the wait: callers that
// are far away or stall hold up nobody.
const (
	handshakesAtOnce = 16
	placeFor         = 250 * time.Millisecond // if a timer for that time is punctual
	punctual         = 50 * time.Millisecond
	turnWithin       = DialTimeout / 2 // after that, the caller would give up before the end
)

var errTooBusy = errors.New("too many handshakes wait")

// turnTaking is a security transport whose inbound handshakes take turns.
type turnTaking struct {
	sec.SecureTransport
	places limits.Semaphore
	isLate func(by time.Duration) bool // says by the delay of a timer whether this host is overloaded
}

func inTurn(t sec.SecureTransport) turnTaking {
	return turnTaking{t, make(limits.Semaphore, handshakesAtOnce), func(by time.Duration) bool { return by > punctual }}
}

func (t turnTaking) SecureInbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	waiting, cancel := context.WithTimeout(ctx, turnWithin)
	defer cancel()
	if t.places.Enter(waiting) != nil {
		return nil, errTooBusy
	}
	running, end := context.WithCancel(ctx)
	defer end()
	go t.holdPlace(running)
	return t.SecureTransport.SecureInbound(ctx, c, p)
}

// holdPlace frees a place when its handshake has ended, or when this host has had time for it.
func (t turnTaking) holdPlace(running context.Context) {
	defer t.places.Leave()
	for {
		due := time.Now().Add(placeFor)
		if !pause.For(running, placeFor) || !t.isLate(time.Since(due)) {
			return
		}
	}
}

// Handshake is the part of a dial by TCP that follows when the peer's kernel has taken the connection. The zero value is none.
type Handshake struct {
	Began time.Time
	ended time.Time // zero: it is under way
}

// Lasts reports whether the handshake is under way.
func (h Handshake) Lasts() bool { return !h.Began.IsZero() && h.ended.IsZero() }

// Took returns how long the handshake took, or has taken so far.
func (h Handshake) Took() time.Duration {
	if h.Lasts() {
		return time.Since(h.Began)
	}
	return h.ended.Sub(h.Began)
}

// handshakeKey names the last Handshake with a peer in the peerstore.
const handshakeKey = "syncagent/handshake"

// LastHandshake returns the last handshake that this host has begun with a peer.
func LastHandshake(h host.Host, id peer.ID) Handshake {
	noted, _ := h.Peerstore().Get(id, handshakeKey) // nil if there was none
	last, _ := noted.(Handshake)
	return last
}

// notingUpgrader notes the handshakes for LastHandshake.
type notingUpgrader struct {
	transport.Upgrader
	peers peerstore.PeerMetadata
}

func (u notingUpgrader) Upgrade(ctx context.Context, t transport.Transport, c manet.Conn, dir network.Direction, p peer.ID, scope network.ConnManagementScope) (transport.CapableConn, error) {
	began := time.Now()
	_ = u.peers.Put(p, handshakeKey, Handshake{Began: began}) // a store in memory does not fail
	defer func() { _ = u.peers.Put(p, handshakeKey, Handshake{began, time.Now()}) }()
	return u.Upgrader.Upgrade(ctx, t, c, dir, p, scope)
}
