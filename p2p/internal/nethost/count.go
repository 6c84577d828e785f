package nethost

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/quic-go/quic-go"
	"golang.org/x/sys/unix"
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

// kernelSocket is a connection by TCP, except in tests with a network in memory.
type kernelSocket interface {
	syscall.Conn
	SetKeepAlivePeriod(time.Duration) error
}

var _ kernelSocket = (*net.TCPConn)(nil)

// tcpInfo returns what the kernel knows of a connection, or nil if it is none by TCP, or closed.
func tcpInfo(c network.Conn) (info *unix.TCPInfo) {
	var overTCP *countingConn
	if !c.As(&overTCP) {
		return nil
	}
	socket, ok := overTCP.Conn.(kernelSocket)
	if !ok {
		return nil
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // it fails only for a closed socket
		if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = got
		}
	})
	return info
}

// Acknowledges reports whether the other end's kernel takes what is sent on a connection: nothing is being sent again, or is stuck in
// this kernel. A packet that has only just left does not count. It can tell that only for TCP.
func Acknowledges(c network.Conn) bool {
	info := tcpInfo(c)
	if info == nil {
		return false
	}
	stuck := info.Notsent_bytes > 0 && info.Unacked == 0
	return info.Retransmits == 0 && !stuck
}

// Waited returns how much of the time that a new connection took is not explained by the round trips of its line: the two hosts were
// busy for so long. It can tell that only for TCP.
func Waited(c network.Conn, took time.Duration) (waited time.Duration, known bool) {
	const trips = 6 // for TCP, the choice of Noise, Noise and identify
	info := tcpInfo(c)
	if info == nil {
		return 0, false
	}
	return max(0, took-trips*time.Duration(info.Min_rtt)*time.Microsecond), true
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

// libraryPings is the time between the pings of yamux and of the kernel. The agent has its own, and theirs would be most of the cost of
// a connection at rest.
const libraryPings = 10 * time.Minute

type countingMuxer struct{}

type muxedConn struct {
	network.MuxedConn
	socket *countingConn
}

func (countingMuxer) NewConn(c net.Conn, isServer bool, scope network.PeerScope) (network.MuxedConn, error) {
	config := *yamux.DefaultTransport
	config.ConnectionWriteTimeout = socketTimeout
	config.EnableKeepAlive = false
	config.MeasureRTTInterval = libraryPings
	m, err := config.NewConn(gathering(c), isServer, scope)
	if secured, ok := c.(securedConn); ok && err == nil {
		if socket, ok := secured.socket.Conn.(kernelSocket); ok {
			_ = socket.SetKeepAlivePeriod(libraryPings) // else it only costs more
		}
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
