package nethost

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/quic-go/quic-go"
)

// Received returns how many bytes a connection has read from its socket. Streams cannot tell: Noise and yamux hand over 64 KiB at a
// time, which takes 16 seconds at 32 kbit/s.
func Received(c network.Conn) uint64 {
	var overQUIC *quic.Conn
	var overTCP *countingConn
	switch {
	case c.As(&overQUIC):
		return overQUIC.ConnectionStats().BytesReceived
	case c.As(&overTCP):
		return overTCP.received.Load()
	default:
		return 0
	}
}

// The count of a TCP connection is taken below its security, and handed up through the security and the muxer to As.

type countingConn struct {
	net.Conn
	received atomic.Uint64
}

func (c *countingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	c.received.Add(uint64(n))
	return n, err
}

type countingSecurity struct{ sec.SecureTransport }

type securedConn struct {
	sec.SecureConn
	socket *countingConn
}

func (t countingSecurity) SecureInbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	socket := &countingConn{Conn: c}
	s, err := t.SecureTransport.SecureInbound(ctx, socket, p)
	return securedConn{s, socket}, err
}

func (t countingSecurity) SecureOutbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	socket := &countingConn{Conn: c}
	s, err := t.SecureTransport.SecureOutbound(ctx, socket, p)
	return securedConn{s, socket}, err
}

// muxers carry the streams of a connection by TCP.
var muxers = []upgrader.StreamMuxer{{ID: yamux.ID, Muxer: countingMuxer{}}}

// socketTimeout is how long a write to a socket may block. The kernel wakes a writer only when a third of its buffer is free, which
// takes a minute on a slow line that several peers share. Dead members are found much sooner, by their silence.
const socketTimeout = 2 * time.Minute

type countingMuxer struct{}

type muxedConn struct {
	network.MuxedConn
	socket *countingConn
}

func (countingMuxer) NewConn(c net.Conn, isServer bool, scope network.PeerScope) (network.MuxedConn, error) {
	config := *yamux.DefaultTransport
	config.ConnectionWriteTimeout = socketTimeout
	m, err := config.NewConn(c, isServer, scope)
	if secured, ok := c.(securedConn); ok && err == nil {
		return muxedConn{m, secured.socket}, nil
	}
	return m, err
}

func (c muxedConn) As(target any) bool {
	socket, ok := target.(**countingConn)
	if ok {
		*socket = c.socket
	}
	return ok || c.MuxedConn.As(target)
}
