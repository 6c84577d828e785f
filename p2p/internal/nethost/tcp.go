package nethost

import (
	"context"
	"net"
	"syscall"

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

// DialContext dials TCP, also at the stand-ins for link-local addresses.
func (t TCP) DialContext(ctx context.Context, network, hostPort string) (net.Conn, error) {
	if t.Dial != nil {
		return t.Dial(ctx, hostPort)
	}
	return new(net.Dialer).DialContext(ctx, network, behindStandIn(hostPort))
}

// smallSegment fits into 1,280 bytes with all headers, which is the least MTU of IPv6.
const smallSegment = 1200

// DialSmall dials a connection on which both sides send small packets. It is for the handshake of strangers, which carries policies and
// cannot change to QUIC on a path that drops large ones.
func (t TCP) DialSmall(ctx context.Context, hostPort string) (net.Conn, error) {
	if t.Dial != nil {
		return t.Dial(ctx, hostPort)
	}
	d := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegment) // most paths do without
		})
	}}
	return d.DialContext(ctx, "tcp", behindStandIn(hostPort))
}

func (t TCP) transport(up transport.Upgrader, resources network.ResourceManager, peers peerstore.PeerMetadata) (transport.Transport, error) {
	dialer := func(ma.Multiaddr) (tcp.ContextDialer, error) { return t, nil }
	// If ports were reused, a second agent on the same port would get half of the connections instead of an error.
	own, err := tcp.NewTCPTransport(up, resources, nil, tcp.DisableReuseport(), tcp.WithDialerForAddr(dialer))
	if t.Listen == nil {
		return repeating{own, peers}, err
	}
	return &listensElsewhere{repeating{own, peers}, up, t.Listen}, err
}

// listensElsewhere is the library's transport with other listeners, for which that has no option.
type listensElsewhere struct {
	repeating
	up     transport.Upgrader
	listen func(hostPort string) (net.Listener, error)
}

func (t *listensElsewhere) Listen(a ma.Multiaddr) (transport.Listener, error) {
	_, hostPort, err := manet.DialArgs(a)
	if err != nil {
		return nil, err
	}
	plain, err := t.listen(hostPort)
	if err != nil {
		return nil, err
	}
	l, err := manet.WrapNetListener(plain)
	if err != nil {
		return nil, err
	}
	return t.up.UpgradeGatedMaListener(t.TcpTransport, t.up.GateMaListener(l)), nil
}
