package p2p

import (
	"testing"
	"testing/synctest"
	"time"
)

const farLine = 400 * time.Millisecond // in each direction: the first look for strangers comes before the first connection

// A handshake of strangers makes both hosts publish a block, which costs every member a chain.
func TestMemberThatStartsOnASlowLineShowsNoInvitation(t *testing.T) {
	virtualWithLatency(t, farLine, func(t *testing.T) {
		keys, policy := testMembers(t, 2)
		policy.Permanent = true
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		synctest.Wait() // until it takes connections
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: []string{hostPortOf(t, hub)}})
		time.Sleep(time.Minute)
		if connected, shown := connectedPeers(shop), shop.node.admission.handshaker.greeted.Load(); connected != 1 || shown {
			t.Errorf("%d connections, handshake of strangers: %t", connected, shown)
		}
	})
}

func TestMemberThatStartsMeetsAStrangerAtItsBootstrapAddress(t *testing.T) {
	virtualWithLatency(t, farLine, func(t *testing.T) {
		keys, policy := testMembers(t, 2)
		policy.Permanent = true
		otherKeys, otherPart := testMembers(t, 1)
		reinstalled := start(t, "hub", newFake(otherKeys[0], otherPart), Options{})
		synctest.Wait() // until it takes connections
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: []string{hostPortOf(t, reinstalled)}})
		eventuallyIn(t, meetFirst+7*farLine, shop.node.admission.handshaker.greeted.Load, "they meet without waiting for the dialer")
	})
}
