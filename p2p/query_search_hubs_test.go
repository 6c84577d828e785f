package p2p

import (
	"context"
	"slices"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
)

const slowLine = 200 * time.Millisecond // in each direction: a question through a relay takes longer than searchWait

// hubsInARow starts a hub with so many shops, and later a second hub with one. A shop reaches only its own hub, as behind a load balancer.
// It returns a shop of each.
func hubsInARow(t *testing.T, shops int) (near, far *agent) {
	simulationOf(t).SetStar(0, shops+1)
	keys, policy := testMembers(t, shops+3)
	join := func(i int, hub *agent) *agent {
		o := Options{Announce: []string{"/ip4/127.0.0.1/tcp/1"}}
		if hub != nil {
			o.Bootstrap = []string{hub.node.host.Network().ListenAddresses()[0].String() + "/p2p/" + hub.self.String()}
		}
		return start(t, "host", newFake(keys[i], policy), o)
	}
	hub := join(0, nil)
	for i := range shops {
		near = join(1+i, hub)
	}
	time.Sleep(syncEvery)
	far = join(shops+2, join(shops+1, hub))
	time.Sleep(2 * syncEvery)
	return near, far
}

func TestUndialledFindsAYoungHubAmongManyShops(t *testing.T) {
	testkit.Slow(t)
	virtualWithLatency(t, slowLine, func(t *testing.T) {
		near, far := hubsInARow(t, searchers+1)
		if !slices.Contains(near.node.Undialled(t.Context()), far.self) {
			t.Error("the shop behind the second hub is left out")
		}
	})
}

func TestLateAnswerOfASecondHubIsNotNobody(t *testing.T) {
	virtualWithLatency(t, slowLine, func(t *testing.T) {
		near, far := hubsInARow(t, 1)
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second) // enough for the first hub only
		defer cancel()
		if !slices.Contains(near.node.Undialled(ctx), far.self) {
			t.Error("the shop behind the second hub is left out")
		}
	})
}

func TestSearchWithNoTimeLeftIsNotNobody(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		ctx, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		if !slices.Contains(hs[0].node.Undialled(ctx), hs[2].self) {
			t.Error("the shop behind the hub is left out")
		}
	})
}

func TestUndialledFindsASlowShopThatHasChangedHubs(t *testing.T) {
	virtualWithLatency(t, slowLine, func(t *testing.T) {
		hs := chain(t, 3)
		firstHub, shop := hs[0].node, hs[2].self
		time.Sleep(syncEvery)
		lost := newSession(shop, member)
		lost.hello = &codec.Hello{}
		lost.noteRoundTrip(2 * slowLine)
		firstHub.relayed.noteDisconnected(lost)
		firstHub.sessions.member(hs[1].self).noteRoundTrip(time.Millisecond) // as if all the delay were on the line of the shop
		if !slices.Contains(firstHub.Undialled(t.Context()), shop) {
			t.Error("the shop is left out")
		}
	})
}
