package p2p

import (
	"context"
	"crypto/rand"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"

	"syncagent/internal/peeraddr"
	"syncagent/internal/record"
	"syncagent/p2p/internal/nethost"
)

// line is a path by TCP to an agent. A test may change it while it is in use.
type line struct {
	addr   string       // that leads to the agent over it
	pause  atomic.Int64 // nanoseconds for each 1,000 bytes from the agent
	narrow atomic.Bool  // large packets vanish, and with them all that follows
}

func lineTo(t *testing.T, h *agent) *line {
	t.Helper()
	to := hostPortOf(t, h)
	entry, tcp := listener(t)
	l := &line{addr: must(manet.FromNetAddr(entry.Addr())).String() + "/p2p/" + h.self.String()}
	go func() {
		for {
			near, err := entry.Accept()
			if err != nil {
				return
			}
			far, err := tcp.DialContext(t.Context(), "tcp", to)
			if err != nil {
				_ = near.Close()
				continue
			}
			go l.carry(far, near, new(atomic.Int64))
			go l.carry(near, far, &l.pause)
		}
	}()
	return l
}

func (l *line) carry(to, from net.Conn, pause *atomic.Int64) {
	defer to.Close()
	packet := make([]byte, 1460)
	for {
		n, err := from.Read(packet)
		if l.narrow.Load() && n == len(packet) {
			_, _ = io.Copy(io.Discard, from)
			return
		}
		time.Sleep(time.Duration(pause.Load() * int64(n) / 1000))
		if _, failed := to.Write(packet[:n]); failed != nil || err != nil {
			return
		}
	}
}

// overLine starts two members in virtual time. Only b can dial, over the line.
func overLine(t *testing.T) (a, b *agent, l *line) {
	t.Helper()
	keys, policy := testMembers(t, 2)
	a = start(t, "a", newFake(keys[0], policy), Options{})
	l = lineTo(t, a)
	b = start(t, "b", newFake(keys[1], policy), Options{Listen: []string{}, Bootstrap: []string{l.addr}})
	eventually(t, func() bool {
		s := b.node.sessions.of(a.self.PeerID())
		if s == nil {
			return false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.rtt > 0
	}, "they have exchanged a ping")
	return a, b, l
}

// TestSlowTCPIsNotDead: no stream of the connection gets a byte for ten seconds, because yamux hands over whole pieces.
func TestSlowTCPIsNotDead(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b, l := overLine(t)
		here, there := b.node.sessions.of(a.self.PeerID()), a.node.sessions.of(b.self.PeerID())
		l.pause.Store(int64(time.Second / 3))
		value := make([]byte, 40_000)
		_, _ = rand.Read(value)
		a.put(value, "/large")
		eventually(t, func() bool { return equal(a, b)() || b.node.sessions.of(a.self.PeerID()) != here }, "the value comes")
		if b.node.sessions.of(a.self.PeerID()) != here || a.node.sessions.of(b.self.PeerID()) != there {
			t.Error("the connection was closed")
		}
		if failed := count(t, b.node.stats.syncs.WithLabelValues("failed")); failed > 0 {
			t.Errorf("%d syncs failed", failed)
		}
	})
}

func TestEchoNeedsLargePackets(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b, l := overLine(t)
		if err := b.node.Echo(t.Context(), a.self); err != nil {
			t.Error(err)
		}
		if err := b.node.Echo(t.Context(), record.KeyOf(testKey(t))); !errors.Is(err, ErrNotConnected) {
			t.Errorf("with a host that is not connected: %v", err)
		}
		l.narrow.Store(true)
		if err := b.node.Echo(t.Context(), a.self); err == nil || errors.Is(err, ErrLineBusy) {
			t.Errorf("on a path that drops large packets: %v", err)
		}
	})
}

// TestLookupHasItsOwnTime: the resolver asks the second name server after five seconds, and the third after ten.
func TestLookupHasItsOwnTime(t *testing.T) {
	keys, policy := testMembers(t, 2)
	a := start(t, "a", newFake(keys[0], policy), Options{})
	n := must(New(Options{Key: keys[1], Network: testNetwork}))
	defer n.Close()
	n.replica.Replica = newFake(keys[1], policy)
	n.gate.open()
	ignoreStreams(n.host)
	n.dialer.Lookup = func(ctx context.Context, _, name string) ([]net.IP, error) {
		if name == "never.test" {
			<-ctx.Done()
			if !errors.Is(ctx.Err(), context.Canceled) {
				t.Error("an IP address was dialled only after the lookup")
			}
		}
		if end, _ := ctx.Deadline(); ctx.Err() != nil || time.Until(end) <= nethost.DialTimeout {
			return nil, &net.DNSError{Name: name, IsTimeout: true}
		}
		return []net.IP{net.IPv4(127, 0, 0, 1)}, nil
	}
	byTCP, _ := peeraddr.ByTransport(a.node.addrs.own())
	plain := byTCP[0]
	named := func(name string) ma.Multiaddr {
		return ma.StringCast(strings.Replace(plain.String(), "/ip4/127.0.0.1", "/dns/"+name, 1))
	}
	eventually(t, a.node.gate.admits, "a runs")
	if _, _, err := n.dialer.FindPeer(t.Context(), named("late.test")); err != nil {
		t.Errorf("without an ID: %v", err)
	}
	for name, addrs := range map[string][]ma.Multiaddr{
		"with an ID":           {named("late.test")},
		"beside an IP address": {named("never.test"), plain},
	} {
		if err := n.dialer.Connect(t.Context(), a.self.PeerID(), addrs); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		n.closePeer(a.self.PeerID())
		n.host.Peerstore().ClearAddrs(a.self.PeerID())
	}
	if err := n.admission.handshakeWith(t.Context(), "", named("late.test")); err != nil {
		t.Errorf("handshake of a stranger: %v", err)
	}
}

// farByUDP returns an address that leads to a QUIC address with a round trip of 120 ms, for one client.
func farByUDP(t *testing.T, to ma.Multiaddr) ma.Multiaddr {
	t.Helper()
	server := must(manet.ToNetAddr(to[:2]))
	wire := must(net.ListenPacket("udp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = wire.Close() })
	go func() {
		var client net.Addr
		for {
			packet := make([]byte, 1500)
			n, from, err := wire.ReadFrom(packet)
			if err != nil {
				return
			}
			next := client
			if from.String() != server.String() {
				client, next = from, server
			}
			time.AfterFunc(60*time.Millisecond, func() { _, _ = wire.WriteTo(packet[:n], next) })
		}
	}()
	return slices.Concat(must(manet.FromNetAddr(wire.LocalAddr())), to[2:])
}

// TestLongLineIsLeftToTCP: a connection by QUIC is closed for it, but not again and again.
func TestLongLineIsLeftToTCP(t *testing.T) {
	t.Parallel()
	keys, policy := testMembers(t, 2)
	a := start(t, "a", newFake(keys[0], policy), Options{})
	b := must(New(Options{Key: keys[1], Network: testNetwork})) // it does not run, so it dials only for the test
	defer b.Close()
	b.replica.Replica = newFake(keys[1], policy)
	b.gate.open()
	ignoreStreams(b.host)
	eventually(t, a.node.gate.admits, "a runs")
	byTCP, byQUIC := peeraddr.ByTransport(a.node.addrs.own())
	far, id := []ma.Multiaddr{farByUDP(t, byQUIC[0])}, a.self.PeerID()
	for closed := range 10 {
		b.host.Peerstore().ClearAddrs(id)
		// On a starved machine, a handshake can miss the five seconds that QUIC allows.
		eventually(t, func() bool { return nethost.Connect(t.Context(), b.host, nil, id, far) == nil }, "connected by QUIC")
		if err := b.dialer.Connect(t.Context(), id, byTCP); err != nil { // it finds the connection by QUIC
			t.Fatal(err)
		}
		if b.isConnected(id) {
			if closed == 0 {
				t.Error("the first connection stays")
			}
			return
		}
	}
	t.Error("no connection stays")
}
