// Package wire is a network in memory for the QUIC and TCP of agents. It works in the virtual time of testing/synctest.
package wire

import (
	"cmp"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	"github.com/marcopolo/simnet"
)

// Network connects agents by links that can be cut, in one direction too, and lose packets.
type Network struct {
	latency  time.Duration
	sim      simnet.Simnet
	Sent     []atomic.Int64 // bytes of QUIC, by agent
	Received []atomic.Int64 // bytes of TCP, by agent
	Slow     map[int]int    // bits a second, by agent, from its next start on

	mu    sync.Mutex
	cut   map[Link]bool
	loss  float64 // share of packets lost everywhere
	dice  *rand.Rand
	hosts map[string]int // agents by IP address

	hubs   []int         // see SetStar
	opened map[Link]bool // by the NATs of shops

	listeners map[string]*Listener // of TCP, by host:port
}

// Link is one direction between two agents.
type Link struct{ From, To int }

// New makes a network of n places with this latency in each direction. It has to be closed.
func New(n int, latency time.Duration, seed uint64) *Network {
	w := &Network{Sent: make([]atomic.Int64, n), Received: make([]atomic.Int64, n), cut: map[Link]bool{}, dice: rand.New(rand.NewPCG(seed, 2)), hosts: map[string]int{}}
	w.latency, w.listeners = latency, map[string]*Listener{}
	w.sim.LatencyFunc = simnet.StaticLatency(latency)
	w.sim.Logger = slog.New(slog.NewTextHandler(io.Discard, nil)) // packets to stopped agents are no news
	for i := range n {
		w.hosts[place(i).String()] = i
	}
	w.sim.Start()
	return w
}

// Close ends the network.
func (w *Network) Close() { w.sim.Close() }

func place(i int) net.IP { return simnet.IntToPublicIPv4(i) }

// Address is the address of an agent.
func Address(i int) string { return fmt.Sprintf("/ip4/%s/udp/8000/quic-v1", place(i)) }

// Set puts these cuts in force in place of all others.
func (w *Network) Set(cut map[Link]bool, loss float64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cut, w.loss = cut, loss
}

// drops decides about one packet.
func (w *Network) drops(from int, to net.Addr) bool {
	u, ok := to.(*net.UDPAddr)
	if !ok {
		return true
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	link := Link{from, w.hosts[u.IP.String()]}
	return !w.passesNAT(link) || w.cut[link] || w.loss > 0 && w.dice.Float64() < w.loss
}

// endpoint is an agent's end of the network.
type endpoint struct {
	*simnet.SimConn
	network *Network
	place   int
}

func (e *endpoint) WriteTo(b []byte, to net.Addr) (int, error) {
	e.network.Sent[e.place].Add(int64(len(b)))
	if e.network.drops(e.place, to) {
		return len(b), nil // as a wire does: nobody tells the sender
	}
	return e.SimConn.WriteTo(b, to)
}

// Options put agent i's QUIC on this network.
func (w *Network) Options(i int) []quicreuse.Option {
	rate := simnet.LinkSettings{BitsPerSecond: cmp.Or(w.Slow[i], 100_000_000)}
	udp := quicreuse.OverrideListenUDP(func(_ string, a *net.UDPAddr) (net.PacketConn, error) {
		return &endpoint{w.sim.NewEndpoint(a, simnet.NodeBiDiLinkSettings{Downlink: rate, Uplink: rate}), w, i}, nil
	})
	source := quicreuse.OverrideSourceIPSelector(func() (quicreuse.SourceIPSelector, error) { return fixed(place(i)), nil })
	return []quicreuse.Option{udp, source}
}

// fixed is the address that an agent sends from.
type fixed net.IP

func (f fixed) PreferredSourceIPForDestination(*net.UDPAddr) (net.IP, error) { return net.IP(f), nil }
