package p2p

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/test/wire"
)

func TestG14_ShopOfALargeFleetMakesItselfKnownAfterACut(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0)
		keys, policy := testMembers(t, rushAbove+2)
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		var shops []*agent
		for _, k := range keys[1:] {
			shops = append(shops, start(t, "shop", newFake(k, policy), Options{Bootstrap: hub.node.Addrs(), Connections: rushAbove}))
		}
		time.Sleep(30 * time.Second) // so briefly that the dialler takes all failures for one outage
		simulationOf(t).Set(map[wire.Link]bool{{From: 0, To: 1}: true, {From: 1, To: 0}: true}, 0)
		shops[0].node.Relayed()
		time.Sleep(2 * time.Minute)
		simulationOf(t).Set(nil, 0)
		missesIt := func(h *agent) bool { return h.node.relayed.relay(shops[0].self) == nil }
		eventuallyIn(t, 20*time.Second, func() bool { return !slices.ContainsFunc(shops[1:], missesIt) }, "all shops know it")
	})
}

func TestG14_ContactWithAHostThatHasStoppedEnds(t *testing.T) {
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0)
		keys, policy := testMembers(t, 3)
		policy.Ending = policy.Keys[2:]
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: hub.node.Addrs()})
		guest := start(t, "guest", newFake(keys[2], policy), Options{Bootstrap: hub.node.Addrs()})
		guest.node.Relayed()
		eventually(t, func() bool { return shop.node.Relayed()[guest.self].Reachable }, "it is known")
		guest.stop()
		time.Sleep(callAgain + time.Minute)
		lost := time.Now()
		hub.stop()
		eventually(t, func() bool { return connectedPeers(shop) == 0 }, "the hub is gone")
		if c := shop.node.Relayed()[guest.self]; !c.Last.Before(lost) {
			t.Errorf("waves would wait for it: %+v", c)
		}
	})
}

func TestG14_LoadedShopAsksOnlyAHubThatHasReturned(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		shop, hub, other := hs[0].node, hs[1].self, hs[2].self
		knowsOther := func(loaded bool) bool {
			shop.rollCall.loaded = func() bool { return loaded } // its own goroutine rests, since nobody has called Relayed
			shop.rollCall.askSome(t.Context())
			return shop.relayed.relay(other) != nil
		}
		if knowsOther(true) || !knowsOther(false) {
			t.Fatal("the first call has to wait for the end of the load, and no longer")
		}
		time.Sleep(time.Second)
		shop.closePeer(hub.PeerID())
		eventually(t, func() bool { return shop.relayed.all()[other].Cut }, "the hub is lost")
		eventually(t, func() bool { return knowsOther(true) }, "the hub is asked again")
		if shop.rollCall.askSome(t.Context()) {
			t.Error("it calls through the hub despite the load")
		}
	})
}

func TestRollCallRestsOnlyWhileManyConnectionsStayTheSame(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all []*session
		for range neighbours + 1 {
			all = append(all, new(session))
		}
		for name, c := range map[string]struct {
			before, now []*session
			after       time.Duration
			want        bool
		}{
			"a LAN at rest":            {all, all, callEvery, true},
			"some time later":          {all, all, callIdle, false},
			"a connection is lost":     {all, all[1:], callEvery, false},
			"a connection is replaced": {all[:neighbours], all[1:], callEvery, false},
			"a shop":                   {all[:2], all[:2], callEvery, false},
		} {
			rc := rollCall{idleAt: time.Now().Add(-c.after), idleWith: c.before}
			if got := rc.rests(c.now); got != c.want {
				t.Errorf("%s: got %t", name, got)
			}
		}
	})
}

func TestMemberThatItsRelayHasLostDoesNotCountAsAnswering(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		hs[2].stop()
		eventually(t, func() bool { return connectedPeers(hs[1]) == 1 }, "the relay notices")
		route := newRoute(hs[2].self, hs[0].node.sessions.member(hs[1].self))
		if _, answered := hs[0].node.querier.askNear(t.Context(), route, nil, relayedWait); answered {
			t.Error("it has answered")
		}
	})
}
