package p2p

import (
	"testing"
	"testing/synctest"
	"time"
)

// A handshake of strangers makes both hosts publish a block, which costs every member a chain.
func TestMemberThatStartsOnASlowLineShowsNoInvitation(t *testing.T) {
	virtualWithLatency(t, 300*time.Millisecond, func(t *testing.T) {
		keys, policy := testMembers(t, 2)
		policy.Permanent = true
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		synctest.Wait() // until it takes connections
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: []string{hostPortOf(t, hub)}})
		time.Sleep(time.Minute)
		if connected, shown := connectedPeers(shop), shop.node.admission.handshaker.taken(); connected != 1 || shown != 0 {
			t.Errorf("%d connections after %d handshakes of strangers", connected, shown)
		}
	})
}

func TestMemberThatStartsMeetsAStrangerAtItsBootstrapAddress(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 2)
		policy.Permanent = true
		otherKeys, otherPart := testMembers(t, 1)
		reinstalled := start(t, "hub", newFake(otherKeys[0], otherPart), Options{})
		synctest.Wait() // until it takes connections
		shop := start(t, "shop", newFake(keys[1], policy), Options{Bootstrap: []string{hostPortOf(t, reinstalled)}})
		eventuallyIn(t, 2*meetFirst+time.Second/2, shop.node.admission.handshaker.greeted.Load, "they meet")
	})
}
