package p2p

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/record"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/test/wire"
)

func TestG14_MembersBehindALostRelayCountAsJustSeen(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 5)
		node := hs[0].node
		eventually(t, func() bool { return node.Relayed()[hs[4].self].Reachable }, "the last one is found without a question")
		hs[4].stop()
		stopped := time.Now()
		time.Sleep(callAgain + time.Minute)
		lost := time.Now()
		hs[1].stop()
		eventually(t, func() bool { return connectedPeers(hs[0]) == 0 }, "the relay is gone")
		for _, h := range hs[2:4] {
			if c := node.Relayed()[h.self]; c.Reachable || c.Last.Before(lost) {
				t.Errorf("%s: %+v", h.name, c)
			}
		}
		if c := node.Relayed()[hs[4].self]; c.Last.After(stopped) {
			t.Errorf("the one that was off before: %+v", c)
		}
	})
}

func TestG14_RelayThatStopsDoesNotDeclareOthersOff(t *testing.T) {
	virtual(t, func(t *testing.T) {
		table, hub, shop := newRelayedTable(), newSession(record.PublicKey{1}, member), []record.PublicKey{{2}}
		hub.hello = &codec.Hello{}
		table.noteAnswer(hub, shop, shop)
		time.Sleep(time.Minute)
		table.noteAnswer(hub, shop, nil)
		table.noteDisconnected(hub)
		if c := table.all()[shop[0]]; !c.Last.Equal(time.Now()) {
			t.Errorf("%+v", c)
		}
	})
}

func TestG14_HostThatReturnsMakesItselfKnown(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		hs[2].stop()
		hs[0].node.Relayed()
		time.Sleep(time.Minute)
		start(t, "again", hs[2].fakeReplica, hs[2].o).node.Relayed()
		eventuallyIn(t, 5*time.Second, func() bool { return hs[0].node.Relayed()[hs[2].self].Reachable }, "it is known")
	})
}

func TestUndialledLooksBehindSeveralRelays(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 5)
		hs[4].stop()
		eventually(t, func() bool { return connectedPeers(hs[3]) == 1 }, "its neighbour notices")
		if found := hs[0].node.Undialled(t.Context()); len(found) != 2 {
			t.Errorf("%d members are found, want 2", len(found))
		}
	})
}

func TestProofOfAnAddressOutlastsARestart(t *testing.T) {
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0, 1)
		keys, policy := testMembers(t, 3)
		file := filepath.Join(t.TempDir(), "peers.json")
		hub := start(t, "hub", newFake(keys[0], policy), Options{PeersFile: file})
		second := start(t, "second", newFake(keys[1], policy), Options{Bootstrap: hub.node.Addrs()})
		shop := start(t, "shop", newFake(keys[2], policy), Options{Bootstrap: hub.node.Addrs()})
		time.Sleep(syncEvery)
		hub.stop()
		book := must(addrbook.Open(file))
		for h, want := range map[*agent]bool{second: true, shop: false} {
			if r, _ := book.Get(h.self.PeerID()); r.Proven() != want || r.ReachedAt == "" {
				t.Errorf("%s was reached at %q, and has %v", h.name, r.ReachedAt, r.Addrs)
			}
		}
	})
}

// balancedConn is a connection that seems to end at a load balancer.
type balancedConn struct{ net.Conn }

func (balancedConn) RemoteAddr() net.Addr {
	return &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 7424}
}

func TestHostConnectsThroughALoadBalancer(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 3)
		for _, k := range keys[:2] {
			start(t, "hub", newFake(k, policy), Options{})
		}
		time.Sleep(time.Second)
		tcp, _ := machine(t)
		var turn atomic.Int64
		inTurn := func(ctx context.Context, _ string) (net.Conn, error) {
			c, err := tcp.Dial(ctx, must(hostPort(ma.StringCast(wire.TCPAddress(int(turn.Add(1)%2))))))
			return balancedConn{c}, err
		}
		shop := start(t, "shop", newFake(keys[2], policy), Options{Bootstrap: []string{"192.0.2.1:7424"}, DialTCP: inTurn, ListenTCP: tcp.Listen})
		eventuallyIn(t, time.Second, func() bool { return connectedPeers(shop) > 0 }, "it connects")
	})
}

func TestConnectionThatReplacesADeadOneCarriesGossip(t *testing.T) {
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0)
		hub, shop := pair(t, nil)
		time.Sleep(syncEvery)
		// Only the shop learns that the connection has ended, and the hub's bytes go nowhere.
		tcp, _ := machine(t)
		simulationOf(t).Set(map[wire.Link]bool{{From: 0, To: 1}: true, {From: 1, To: 0}: true}, 0)
		shop.stop()
		shop = start(t, "shop", shop.fakeReplica, Options{Bootstrap: hub.node.Addrs(), DialTCP: tcp.Dial, ListenTCP: tcp.Listen})
		time.Sleep(2 * syncEvery)
		for range 3 {
			hub.publish([]byte("v"), "/a")
			eventuallyIn(t, 50*time.Millisecond, equal(hub, shop), "a write arrives at once")
		}
	})
}

func TestShopNamesThePublicAddressOfALostHub(t *testing.T) {
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0)
		keys, policy := testMembers(t, 2)
		public := ma.StringCast(wire.TCPAddress(0))
		hub := start(t, "hub", newFake(keys[0], policy), Options{Announce: []string{"/ip4/10.0.0.5/tcp/8000"}})
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: []string{public.String() + "/p2p/" + hub.self.String()}})
		time.Sleep(syncEvery)
		hub.stop()
		namesIt := func() bool {
			return strings.Contains(shop.node.Peers()[0].DialError, "last seen at "+public[0].Value())
		}
		eventuallyIn(t, time.Minute, namesIt, "the error names the address that has worked")
	})
}
