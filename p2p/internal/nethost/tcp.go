package nethost

import (
	"context"
	"net"
	"syscall"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
	"golang.org/x/sys/unix"
)

// TCP makes all TCP connections of a host. The zero value uses the kernel; tests in virtual time set both fields.
type TCP struct {
	Dial   func(ctx context.Context, hostPort string) (net.Conn, error)
	Listen func(hostPort string) (net.Listener, error)
}

// smallSegment fits into 1,280 bytes with all headers, which is the least MTU of IPv6. Some paths drop larger packets in silence, and
// TCP would then stall for good. Small segments cost CPU time only where the kernel cannot batch them: up to 13 % in a large sync.
const smallSegment = 1200

// keepAlive is the library's period for accepted connections.
const keepAlive = 30 * time.Second

// useSmallSegments limits the packets of both directions, as the handshake tells the other side.
func useSmallSegments(fd uintptr) {
	_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment) // most paths do without
}

// DialContext dials TCP, also at the stand-ins for link-local addresses.
func (t TCP) DialContext(ctx context.Context, network, hostPort string) (net.Conn, error) {
	if t.Dial != nil {
		return t.Dial(ctx, hostPort)
	}
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error { return c.Control(useSmallSegments) }}
	return d.DialContext(ctx, network, behindStandIn(hostPort))
}

// listen asks for small segments, too: the caller may be a proxy. It does not reuse ports, or a second agent on the
// same port would get half of the connections instead of an error.
func (t TCP) listen(network, hostPort string) (net.Listener, error) {
	if t.Listen != nil {
		return t.Listen(hostPort)
	}
	config := net.ListenConfig{KeepAlive: keepAlive, Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { // accepted connections inherit both
			useSmallSegments(fd)
			_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // as the library: close by a reset
		})
	}}
	config.SetMultipathTCP(false) // most kernels cannot limit its segments
	return config.Listen(context.Background(), network, hostPort)
}

func (t TCP) transport(up transport.Upgrader, resources network.ResourceManager, peers peerstore.PeerMetadata) (transport.Transport, error) {
	dialer := func(ma.Multiaddr) (tcp.ContextDialer, error) { return t, nil }
	own, err := tcp.NewTCPTransport(up, resources, nil, tcp.DisableReuseport(), tcp.WithDialerForAddr(dialer))
	return &listensElsewhere{repeating{own, peers}, up, t.listen}, err
}

// listensElsewhere is the library's transport with other listeners, for which that has no option.
type listensElsewhere struct {
	repeating
	up     transport.Upgrader
	listen func(network, hostPort string) (net.Listener, error)
}

func (t *listensElsewhere) Listen(a ma.Multiaddr) (transport.Listener, error) {
	family, hostPort, err := manet.DialArgs(a)
	if err != nil {
		return nil, err
	}
	plain, err := t.listen(family, hostPort)
	if err != nil {
		return nil, err
	}
	l, err := manet.WrapNetListener(plain)
	if err != nil {
		return nil, err
	}
	return t.up.UpgradeGatedMaListener(t.TcpTransport, t.up.GateMaListener(l)), nil
}
