package nethost

import (
	"context"
	"crypto/rand"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/p2p/transport/quicreuse"
	"golang.org/x/net/ipv4"

	"syncagent/internal/sys/pause"
)

// A dial by QUIC sends 13 KB to an address where nobody is. A knock asks with 43 bytes whether that is worth it. It looks like a packet
// of a connection that the peer has forgotten, which agents of every release answer with a stateless reset (RFC 9000, section 10.3).
// The answer proves nothing, and only leads to a dial.
const (
	resetSize  = 42            // as quic-go sends it
	knockSize  = resetSize + 1 // it answers no smaller packet
	knockEvery = 2500 * time.Millisecond
)

// Knocker knocks from the sockets of QUIC, so that firewalls treat a knock like a dial: two hosts that can dial but not be dialled
// open them for each other. The zero value is ready, and safe for concurrent use.
type Knocker struct {
	mu      sync.Mutex
	sockets []*socket
	waiting []*knock
}

// knock is a call of Knock.
type knock struct {
	at       []netip.AddrPort
	answered pause.Signal
}

// Option has QUIC open its sockets through the Knocker.
func (k *Knocker) Option() quicreuse.Option {
	return quicreuse.OverrideListenUDP(func(network string, at *net.UDPAddr) (net.PacketConn, error) {
		s, err := k.open(network, at)
		if err != nil {
			return nil, err
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		k.sockets = append(k.sockets, s)
		return s, nil
	})
}

func (k *Knocker) open(network string, at *net.UDPAddr) (*socket, error) {
	c, err := net.ListenUDP(network, at)
	if err != nil {
		return nil, err
	}
	return &socket{UDPConn: c, batches: ipv4.NewPacketConn(c), received: k.received, closed: k.forget}, nil
}

func (k *Knocker) forget(s *socket) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.sockets = slices.DeleteFunc(k.sockets, func(other *socket) bool { return other == s })
}

// received looks at each packet that QUIC reads.
func (k *Knocker) received(size int, from net.Addr) {
	sender, ok := from.(*net.UDPAddr)
	if size != resetSize || !ok {
		return
	}
	at := netip.AddrPortFrom(sender.AddrPort().Addr().Unmap(), sender.AddrPort().Port())
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, w := range k.waiting {
		if slices.Contains(w.at, at) {
			w.answered.Notify()
		}
	}
}

// Knock knocks at the addresses until one of them answers or ctx ends, and reports which it was.
func (k *Knocker) Knock(ctx context.Context, at []netip.AddrPort) (answered bool) {
	w := &knock{at: at, answered: pause.NewSignal()}
	defer k.await(w)()
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for _, to := range at {
		all.Go(func() { k.repeat(ctx, to) })
	}
	return w.answered.Wait(ctx)
}

// await has a knock told of its answers until stop is called.
func (k *Knocker) await(w *knock) (stop func()) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.waiting = append(k.waiting, w)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.waiting = slices.DeleteFunc(k.waiting, func(other *knock) bool { return other == w })
	}
}

// repeat knocks at one address until ctx ends. A host that does not listen for QUIC takes a socket for that time.
func (k *Knocker) repeat(ctx context.Context, to netip.AddrPort) {
	from := k.socketsFor(to.Addr())
	if len(from) == 0 {
		s, err := k.open("udp", nil)
		if err != nil {
			return
		}
		var reader sync.WaitGroup
		reader.Go(s.drain)
		defer reader.Wait()
		defer s.Close() //nolint:errcheck // nothing is lost
		from = append(from, s)
	}
	for again := true; again; again = pause.For(ctx, knockEvery) {
		for _, s := range from {
			_, _ = s.WriteToUDPAddrPort(newKnock(), to) // without a route there is no answer
		}
	}
}

// socketsFor returns the open sockets that may reach an address.
func (k *Knocker) socketsFor(to netip.Addr) []*socket {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(k.sockets), func(s *socket) bool { return !s.mayReach(to) })
}

// newKnock returns random bytes with the two bits of a short header.
func newKnock() []byte {
	b := make([]byte, knockSize)
	_, _ = rand.Read(b) // never fails
	b[0] = b[0]&0x3f | 0x40
	return b
}

// socket is a UDP socket that tells of each packet that is read from it. quic-go reads by ReadBatch, or else by ReadFrom.
type socket struct {
	*net.UDPConn
	batches  *ipv4.PacketConn // also reads IPv6
	received func(size int, from net.Addr)
	closed   func(*socket)
}

func (s *socket) ReadBatch(messages []ipv4.Message, flags int) (int, error) {
	n, err := s.batches.ReadBatch(messages, flags)
	for i := range n {
		s.received(messages[i].N, messages[i].Addr)
	}
	return n, err
}

func (s *socket) ReadFrom(b []byte) (int, net.Addr, error) {
	n, from, err := s.UDPConn.ReadFrom(b)
	s.received(n, from)
	return n, from, err
}

func (s *socket) Close() error {
	s.closed(s)
	return s.UDPConn.Close()
}

// drain reads until the socket is closed.
func (s *socket) drain() {
	b := make([]byte, resetSize+1)
	for {
		if _, _, err := s.ReadFrom(b); err != nil {
			return
		}
	}
}

func (s *socket) mayReach(to netip.Addr) bool {
	local, ok := s.LocalAddr().(*net.UDPAddr)
	if !ok {
		return false
	}
	sameFamily := (local.IP.To4() != nil) == to.Is4()
	return sameFamily && (local.IP.IsUnspecified() || local.IP.IsLoopback() == to.IsLoopback())
}
