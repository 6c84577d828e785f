package p2p

import (
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/p2p/internal/nethost"
	"syncagent/test/wire"
)

// simulation is the network of a test in virtual time.
type simulation struct {
	*wire.Network
	machines int // so far; they are numbered in the order in which the test makes them
}

var simulations sync.Map // testing.TB -> *simulation

// virtual runs a test in virtual time, where the timers of a node take no time and a slow machine outruns none of them. Its agents, raw
// peers and listeners have TCP in memory, and no QUIC.
func virtual(t *testing.T, test func(*testing.T)) {
	t.Helper()
	virtualWithLatency(t, time.Millisecond, test)
}

// virtualWithLatency is virtual with lines that take so long in each direction.
func virtualWithLatency(t *testing.T, latency time.Duration, test func(*testing.T)) {
	t.Helper()
	const places = 24
	synctest.Test(t, func(t *testing.T) {
		s := &simulation{Network: wire.New(places, latency, 0)}
		simulations.Store(t, s)
		t.Cleanup(func() {
			simulations.Delete(t)
			s.Close()
			time.Sleep(time.Minute) // a bubble must outlive its goroutines
		})
		test(t)
	})
}

// simulationOf returns nil for a test in real time.
func simulationOf(t testing.TB) *simulation {
	found, _ := simulations.Load(t)
	s, _ := found.(*simulation)
	return s
}

// machine returns the TCP of one more host of a test, and addresses on which it may listen. The first one is of TCP.
func machine(t testing.TB) (tcp nethost.TCP, addrs []string) {
	s := simulationOf(t)
	if s == nil {
		return nethost.TCP{}, []string{"/ip4/127.0.0.1/tcp/0", "/ip4/127.0.0.1/udp/0/quic-v1"}
	}
	place := s.machines
	s.machines++
	return nethost.TCP{Dial: s.DialTCP(place), Listen: s.ListenTCP}, []string{wire.TCPAddress(place)}
}

// listener listens on a machine of its own until the test ends, and returns the TCP of that machine.
func listener(t *testing.T) (net.Listener, nethost.TCP) {
	t.Helper()
	tcp, addrs := machine(t)
	listen := tcp.Listen
	if listen == nil {
		listen = func(at string) (net.Listener, error) { return net.Listen("tcp", at) }
	}
	l := must(listen(must(hostPort(ma.StringCast(addrs[0])))))
	t.Cleanup(func() { _ = l.Close() })
	return l, tcp
}
