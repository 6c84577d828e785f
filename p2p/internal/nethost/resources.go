package nethost

import (
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/x/rate"

	"syncagent/internal/peeraddr"
	"syncagent/p2p/limits"
)

// The limits of the whole host follow from the number of its connections: all members may have the same bootstrap address. They are
// a last resort. What one member may take has limits of its own.
const (
	maxConnections = 4096
	maxStreams     = maxConnections * 8 // an idle member has five

	// yamux reserves a window for each stream, used or not, and ends the connection if that fails. Windows grow only while half of the
	// budget is free. So this is no memory in use.
	streamWindow = 256 << 10
	maxReserved  = 2 * maxStreams * streamWindow

	// Connections whose peer has not proved its key yet.
	maxAccepting = 192
	maxDialling  = 1280 // all addresses of the peers that are dialled at a time
)

// newResources returns the resource manager. The library's own limits are for strangers on the Internet: 8 connections and 0.2
// new ones a second per IP address, which is too few for a network behind one address. They also depend on the machine's memory.
func newResources() (network.ResourceManager, error) {
	streams := rcmgr.ResourceLimits{Streams: maxStreams, StreamsInbound: maxStreams, StreamsOutbound: maxStreams, Memory: maxReserved}
	with := func(inbound, outbound rcmgr.LimitVal) rcmgr.ResourceLimits {
		l := streams
		l.ConnsInbound, l.ConnsOutbound, l.Conns, l.FD = inbound, outbound, inbound+outbound, inbound+outbound
		return l
	}
	resources := rcmgr.PartialLimitConfig{
		System:          with(maxConnections, maxConnections),
		Transient:       with(maxAccepting, maxDialling), // its streams have no protocol yet, but a peer that the gater let in
		ProtocolDefault: streams,
		ServiceDefault:  streams,
		PeerDefault: rcmgr.ResourceLimits{ // attempts of ours count, too
			Conns: limits.Connections + peeraddr.MaxPerPeer, ConnsInbound: limits.Connections, ConnsOutbound: peeraddr.MaxPerPeer, FD: limits.Connections + peeraddr.MaxPerPeer,
			Streams: 2 * limits.LibraryStreams, StreamsInbound: limits.LibraryStreams, StreamsOutbound: limits.LibraryStreams,
			Memory: limits.LibraryMemory,
		},
		ProtocolPeerDefault: rcmgr.ResourceLimits{
			Streams: limits.LibraryStreams, StreamsInbound: limits.LibraryStreams / 2, StreamsOutbound: limits.LibraryStreams / 2,
			Memory: limits.LibraryMemory,
		},
	}
	newConns := &rate.Limiter{SubnetRateLimiter: rate.SubnetLimiter{
		IPv4SubnetLimits: []rate.SubnetLimit{{PrefixLength: 32, RPS: 50, Burst: 200}},
		IPv6SubnetLimits: []rate.SubnetLimit{{PrefixLength: 64, RPS: 50, Burst: 200}},
		GracePeriod:      time.Minute,
	}}
	return rcmgr.NewResourceManager(
		rcmgr.NewFixedLimiter(resources.Build(rcmgr.DefaultLimits.AutoScale())),
		rcmgr.WithMetricsDisabled(),
		rcmgr.WithLimitPerSubnet(
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 32, ConnCount: maxConnections / 2}},
			[]rcmgr.ConnLimitPerSubnet{{PrefixLength: 64, ConnCount: maxConnections / 2}}),
		rcmgr.WithConnRateLimiters(newConns),
	)
}
