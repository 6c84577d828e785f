package p2p

import (
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/internal/record"
	"syncagent/test/wire"
)

func TestSilentPeerIsClosed(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ka, kb := testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
		a := start(t, "a", newFake(ka, policy), Options{})
		var log lines
		b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs(), Log: log.logger()})
		greeted := func(x, y *agent) bool {
			s := x.node.sessions.of(y.self.PeerID())
			if s == nil {
				return false
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.hello != nil
		}
		eventually(t, func() bool { return greeted(a, b) && greeted(b, a) }, "connected")
		conns := append(a.node.host.Network().Conns(), b.node.host.Network().Conns()...)
		simulationOf(t).Set(map[wire.Link]bool{{From: 0, To: 1}: true, {From: 1, To: 0}: true}, 0)
		eventually(t, func() bool {
			return !slices.ContainsFunc(conns, func(c network.Conn) bool { return !c.IsClosed() })
		}, "silent connection closed on both sides")
		eventually(t, func() bool { return log.has("peer is silent") }, "the log names the silence as the cause")
	})
}

// TestMemberRemovedWhileConnected: it gets the close reason before its connections close, and nothing else from then on.
func TestMemberRemovedWhileConnected(t *testing.T) {
	virtual(t, func(t *testing.T) {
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
	})
}

// exchanging reports whether a policy is on its way, or will be soon.
func exchanging(h *agent) bool {
	for _, s := range h.node.sessions.members() {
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
	virtual(t, func(t *testing.T) {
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
	})
}
