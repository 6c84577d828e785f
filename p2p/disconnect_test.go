package p2p

import (
	"net"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/crdtstore/record"
)

// proxy forwards TCP until it is frozen. Then it keeps connections open and forwards nothing.
type proxy struct {
	l      net.Listener
	frozen chan struct{}
}

func newProxy(t *testing.T, to string) *proxy {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{l: l, frozen: make(chan struct{})}
	t.Cleanup(func() { l.Close() })
	forward := func(from, to net.Conn) {
		b := make([]byte, 64<<10)
		for {
			n, err := from.Read(b)
			select {
			case <-p.frozen:
				<-t.Context().Done()
			default:
			}
			if err == nil {
				_, err = to.Write(b[:n])
			}
			if err != nil {
				from.Close()
				to.Close()
				return
			}
		}
	}
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			d, err := net.Dial("tcp", to)
			if err != nil {
				c.Close()
				continue
			}
			go forward(c, d)
			go forward(d, c)
		}
	}()
	return p
}

func TestSilentPeerIsClosed(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("a silent peer is closed after 8 s")
	}
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{Listen: []string{"/ip4/127.0.0.1/tcp/0"}, Announce: []string{"127.0.0.1:1"}})
	direct, err := a.node.host.Network().InterfaceListenAddresses()
	if err != nil {
		t.Fatal(err)
	}
	to, err := hostPort(direct[0])
	if err != nil {
		t.Fatal(err)
	}
	p := newProxy(t, to)
	var log lines
	b := start(t, "b", newFake(kb, policy), Options{Listen: []string{}, Bootstrap: []string{p.l.Addr().String()}, Log: log.logger()})
	greeted := func(x, y *agent) bool {
		s := x.node.session(y.self.PeerID())
		if s == nil {
			return false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.hello != nil
	}
	eventually(t, func() bool { return greeted(a, b) && greeted(b, a) }, "connected through the proxy")
	conns := append(a.node.host.Network().Conns(), b.node.host.Network().Conns()...)
	close(p.frozen)
	// They may connect again at once without the proxy: libp2p has sent b the addresses of a.
	eventually(t, func() bool {
		return !slices.ContainsFunc(conns, func(c network.Conn) bool { return !c.IsClosed() })
	}, "silent connection closed on both sides")
	if !log.has("peer is silent") {
		t.Error("the connection ended by itself")
	}
}

// TestMemberRemovedWhileConnected: it gets the close reason before its connections close, and nothing else from then on.
func TestMemberRemovedWhileConnected(t *testing.T) {
	a, b := pair(t, nil)
	a.setPolicy(&fakePolicy{Number: 2, Keys: []record.PublicKey{a.self, b.self}})
	eventually(t, func() bool { return b.Rights().Serial() == 2 && !exchanging(a) && !exchanging(b) }, "policies are exchanged")
	a.setPolicy(&fakePolicy{Number: 3, Keys: []record.PublicKey{a.self}})
	a.publish([]byte("v"), "/after")
	b.publish([]byte("v"), "/bad")
	eventually(t, func() bool { return connectedPeers(a) == 0 && connectedPeers(b) == 0 }, "removed member is disconnected")
	eventually(t, func() bool { return b.Rights().Serial() == 3 }, "and was told so")
	b.node.PolicyChanged()
	time.Sleep(300 * time.Millisecond) // nothing must happen, so there is no condition to wait for
	if a.holds("/bad") != 0 || b.holds("/after") != 0 || connectedPeers(a) != 0 {
		t.Error("a removed member still gets or gives blocks")
	}
}

// exchanging reports whether a policy is on its way, or will be soon.
func exchanging(h *agent) bool {
	for _, s := range h.node.members() {
		if len(s.policySignal) > 0 {
			return true
		}
	}
	for _, c := range h.node.host.Network().Conns() {
		for _, st := range c.GetStreams() {
			if st.Protocol() == protoPolicy {
				return true
			}
		}
	}
	return false
}

// TestRemovedMemberThatDoesNotListen: it loses its connections without having read the close reason, and not because it is silent.
func TestRemovedMemberThatDoesNotListen(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	var log lines
	a := start(t, "a", newFake(ka, &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}), Options{Log: log.logger()})
	x := rawPeer(t, kx)
	for _, proto := range []protocol.ID{protoPolicy, protoSync} {
		x.SetStreamHandler(proto, func(s network.Stream) { <-t.Context().Done() })
	}
	meet(t, x, a)
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
	a.setPolicy(&fakePolicy{Number: 2, Keys: []record.PublicKey{a.self}})
	eventually(t, func() bool { return len(x.Network().Peers()) == 0 }, "closed")
	if !log.has("peer is no member any more, connection is closed") {
		t.Error("it was not closed because it is no member any more")
	}
}
