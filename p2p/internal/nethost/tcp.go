package nethost

import (
	"context"
	"net"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/transport/tcp"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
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

func (t TCP) transport(up transport.Upgrader, resources network.ResourceManager) (transport.Transport, error) {
	dialer := func(ma.Multiaddr) (tcp.ContextDialer, error) { return t, nil }
	// If ports were reused, a second agent on the same port would get half of the connections instead of an error.
	own, err := tcp.NewTCPTransport(up, resources, nil, tcp.DisableReuseport(), tcp.WithDialerForAddr(dialer))
	if t.Listen == nil {
		return own, err
	}
	return &listensElsewhere{own, up, t.Listen}, err
}

// listensElsewhere is the library's transport with other listeners, for which that has no option.
type listensElsewhere struct {
	*tcp.TcpTransport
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
