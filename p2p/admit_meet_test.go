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

// At the end of a cut, every host of a large network would make that handshake with each bootstrap host.
func TestLargeNetworkLeavesALostBootstrapHostToTheDialer(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 3)
		policy.Permanent = true
		near, far := start(t, "near", newFake(keys[0], policy), Options{}), start(t, "far", newFake(keys[1], policy), Options{})
		synctest.Wait() // until they take connections
		shop := start(t, "shop", newFake(keys[2], policy), Options{Connections: 1, Bootstrap: []string{hostPortOf(t, near), hostPortOf(t, far)}})
		time.Sleep(time.Minute)
		simulationOf(t).Set(between([]int{1}, []int{2}), 0)
		eventuallyIn(t, time.Minute, func() bool { return !shop.node.Connected(far.self) }, "it is lost")
		for _, target := range shop.node.gate.Bootstrap() {
			began := time.Now()
			shop.node.admission.meetAt(t.Context(), target, &meeting{delay: meetSilent})
			if waited := time.Since(began); waited > 0 {
				t.Errorf("it has called %s, and waited for %s", target.Text, waited)
			}
		}
	})
}

func TestLargeNetworkMeetsAStrangerAtABootstrapAddress(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 3)
		policy.Permanent = true
		otherKeys, otherPart := testMembers(t, 1)
		near, reinstalled := start(t, "near", newFake(keys[0], policy), Options{}), start(t, "far", newFake(otherKeys[0], otherPart), Options{})
		synctest.Wait() // until they take connections
		simulationOf(t).Set(between([]int{1}, []int{2}), 0)
		shop := start(t, "shop", newFake(keys[2], policy), Options{Connections: 1, Bootstrap: []string{hostPortOf(t, near), hostPortOf(t, reinstalled)}})
		time.Sleep(2 * meetSeldom)
		simulationOf(t).Set(nil, 0)
		eventuallyIn(t, healsWithin, shop.node.admission.handshaker.greeted.Load, "they meet")
	})
}
