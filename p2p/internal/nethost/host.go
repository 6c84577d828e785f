// Package nethost puts the libp2p host together: transports, security and resource limits. It also makes the short connections
// that go past the host: probes for who answers at an address, and the handshake of hosts that are no members.
//
// It knows neither members nor messages: the caller's gater decides who may connect. Connect, Resolve, BetterByTCP, the probes and Secured
// block on the network, at most until their context ends.
package nethost

import (
	"context"
	"crypto/hkdf"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/connmgr"
	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/event"
	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/core/transport"
	basichost "github.com/libp2p/go-libp2p/p2p/host/basic"
	"github.com/libp2p/go-libp2p/p2p/host/eventbus"
	"github.com/libp2p/go-libp2p/p2p/host/peerstore/pstoremem"
	rcmgr "github.com/libp2p/go-libp2p/p2p/host/resource-manager"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	libp2pquic "github.com/libp2p/go-libp2p/p2p/transport/quic"
	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/quic-go/quic-go"

	"syncagent/internal/peeraddr"
	"syncagent/p2p/limits"
)

// New returns a libp2p host that does not listen yet. Its Network is a *swarm.Swarm. It uses TCP and QUIC, without circuit relays
// or discovery: addresses come from the configuration and from members.
//
// The parts are put together here, not by the root package of libp2p. That would link all its transports and their tables, which
// would slow down every start of the command line.
func New(key crypto.PrivKey, gate connmgr.ConnectionGater, version string, metrics prometheus.Registerer, tcp TCP, quicOptions []quicreuse.Option, meet MeetStranger) (host.Host, error) {
	resources, err := newResources()
	if err != nil {
		return nil, fmt.Errorf("set resource limits: %w", err)
	}
	var busOptions []eventbus.Option
	if metrics != nil {
		rcmgr.MustRegisterWith(metrics)
		busOptions = append(busOptions, eventbus.WithMetricsTracer(eventbus.NewMetricsTracer(eventbus.WithRegisterer(metrics))))
	}
	bus := eventbus.NewBus(busOptions...)
	sw, err := newSwarm(key, gate, resources, bus, metrics)
	if err != nil {
		return nil, fmt.Errorf("make libp2p swarm: %w", err)
	}
	if err := addTransports(sw, key, gate, resources, metrics, tcp, quicOptions, meet); err != nil {
		return nil, fmt.Errorf("add transports: %w", err)
	}
	h, err := basichost.NewHost(sw, &basichost.HostOpts{
		EventBus: bus, UserAgent: "syncagent/" + version, EnablePing: true,
		DisableSignedPeerRecord: true,        // a hello has the addresses, and each connection would verify these once more
		NegotiationTimeout:      limits.Lull, // the name of a protocol may be queued behind data
		EnableMetrics:           metrics != nil, PrometheusRegisterer: metrics,
	})
	if err != nil {
		return nil, fmt.Errorf("make libp2p host: %w", err)
	}
	h.Start()
	return h, nil
}

// dialAll lets all addresses of all attempts be dialled at the same time. The library dials 8 of a peer: where a firewall drops TCP
// without a word, a host with as many IP addresses would be tried by QUIC only when they have timed out. And it dials 160 in all,
// which a few dead hosts would take.
var dialAll = sync.OnceFunc(func() {
	swarm.DefaultPerPeerRateLimit = peeraddr.MaxPerPeer
	setDefault("LIBP2P_SWARM_FD_LIMIT", strconv.Itoa(maxDialling))
})

// setDefault sets a variable that a library reads, having no option for it. The operator's own value wins.
func setDefault(name, value string) {
	if os.Getenv(name) == "" {
		_ = os.Setenv(name, value)
	}
}

func newSwarm(key crypto.PrivKey, gate connmgr.ConnectionGater, resources network.ResourceManager, bus event.Bus, metrics prometheus.Registerer) (*swarm.Swarm, error) {
	id, err := peer.IDFromPrivateKey(key)
	if err != nil {
		return nil, err
	}
	peers, err := pstoremem.NewPeerstore()
	if err != nil {
		return nil, err
	}
	if err := errors.Join(peers.AddPrivKey(id, key), peers.AddPubKey(id, key.GetPublic())); err != nil {
		return nil, err
	}
	options := []swarm.Option{
		swarm.WithConnectionGater(gate),
		swarm.WithResourceManager(resources),
		swarm.WithDialTimeout(DialTimeout),
		swarm.WithDialTimeoutLocal(DialTimeout),
		swarm.WithDialRanker(tcpFirst),
		// Some hosts are always down. That says nothing about whether others can be reached.
		swarm.WithUDPBlackHoleSuccessCounter(nil),
		swarm.WithIPv6BlackHoleSuccessCounter(nil),
	}
	if metrics != nil {
		options = append(options, swarm.WithMetricsTracer(swarm.NewMetricsTracer(swarm.WithRegisterer(metrics))))
	}
	dialAll()
	return swarm.NewSwarm(id, peers, bus, options...)
}

// headStart is how long TCP is dialled alone. Its handshakes take two round trips more than that of QUIC, and a satellite has 600 ms.
const headStart = 2500 * time.Millisecond

// tcpFirst has a peer dialled by QUIC only if TCP does not connect within headStart. A large sync by QUIC takes half as much processor
// time again on both sides, as each packet passes through the program. On a long line that loses packets it takes seven
// times as long as TCP with BBR. QUIC connects hosts where only UDP passes, and two that can dial but not be dialled.
func tcpFirst(addrs []ma.Multiaddr) []network.AddrDelay {
	byTCP, byQUIC := peeraddr.ByTransport(addrs)
	ranked := swarm.DefaultDialRanker(byTCP)
	later := time.Duration(0)
	for _, a := range ranked {
		later = max(later, a.Delay+headStart)
	}
	for _, a := range swarm.DefaultDialRanker(byQUIC) {
		ranked = append(ranked, network.AddrDelay{Addr: a.Addr, Delay: later + a.Delay})
	}
	return ranked
}

// addTransports adds TCP, with Noise and yamux, and QUIC. TCP has no TLS, whose certificates depend on the clocks of both sides.
func addTransports(sw *swarm.Swarm, key crypto.PrivKey, gate connmgr.ConnectionGater, resources network.ResourceManager, metrics prometheus.Registerer, tcp TCP, more []quicreuse.Option, meet MeetStranger) error {
	overNoise, err := noise.New(noise.ID, key, muxers)
	if err != nil {
		return err
	}
	strangers, err := newHandshake(key, meet)
	if err != nil {
		return err
	}
	up, err := upgrader.New([]sec.SecureTransport{countingSecurity{inTurn(overNoise)}, strangers}, muxers, nil, resources, gate)
	if err != nil {
		return err
	}
	overTCP, err := tcp.transport(notingUpgrader{up, sw.Peerstore()}, resources, sw.Peerstore())
	if err != nil {
		return err
	}
	sockets, err := newSockets(key, resources, metrics, more)
	if err != nil {
		return err
	}
	overQUIC, err := libp2pquic.NewTransport(key, sockets, nil, gate, resources, libp2pquic.WithTLSIdentityOption(timeless()))
	if err != nil {
		return err
	}
	closing := struct { // the swarm closes the sockets, after the connections on them
		transport.Transport
		io.Closer
	}{overQUIC, sockets}
	return errors.Join(sw.AddTransport(overTCP), sw.AddTransport(closing))
}

// newSockets returns what opens the sockets of QUIC. Each connection counts from its first packet.
func newSockets(key crypto.PrivKey, resources network.ResourceManager, metrics prometheus.Registerer, more []quicreuse.Option) (*quicreuse.ConnManager, error) {
	// When the kernel gives it a small buffer, quic-go would write a line of its own between those of the log.
	setDefault("QUIC_GO_DISABLE_RECEIVE_BUFFER_WARNING", "true")
	secret, err := key.Raw()
	if err != nil {
		return nil, err
	}
	// With the same keys after a restart, peers notice at once that their old connections are gone.
	reset, err := hkdf.Key(sha256.New, secret, nil, "libp2p quic stateless reset key", len(quic.StatelessResetKey{}))
	if err != nil {
		return nil, err
	}
	token, err := hkdf.Key(sha256.New, secret, nil, "libp2p quic token generator key", len(quic.TokenGeneratorKey{}))
	if err != nil {
		return nil, err
	}
	options := []quicreuse.Option{
		quicreuse.VerifySourceAddress(resources.VerifySourceAddress),
		quicreuse.ConnContext(func(ctx context.Context, client *quic.ClientInfo) (context.Context, error) {
			from, err := quicreuse.ToQuicMultiaddr(client.RemoteAddr, quic.Version1)
			if err != nil {
				from = nil // the resource manager decides
			}
			scope, err := resources.OpenConnection(network.DirInbound, false, from)
			if err != nil {
				return ctx, err
			}
			ctx = network.WithConnManagementScope(ctx, scope)
			context.AfterFunc(ctx, scope.Done)
			return ctx, nil
		}),
	}
	if metrics != nil {
		options = append(options, quicreuse.EnableMetrics(metrics))
	}
	return quicreuse.NewConnManager(quic.StatelessResetKey(reset), quic.TokenGeneratorKey(token), append(options, more...)...)
}
