package p2p

import (
	"fmt"
	"testing"
	"time"

	"syncagent/test/wire"
)

// gossipsBothWays reports whether the writes of each agent reach the other sooner than a sync would bring them.
func gossipsBothWays(a, b *agent) bool {
	for range 3 {
		for _, writer := range []*agent{a, b} {
			writer.publish([]byte("v"), "/a")
			time.Sleep(20 * time.Millisecond)
			if !equal(a, b)() {
				return false
			}
			time.Sleep(300 * time.Millisecond)
		}
	}
	return true
}

// libp2p gives up on identify after five seconds, and on a new stream after ten. The connection outlasts both.
func TestGossipFlowsAfterAStallAtTheStart(t *testing.T) {
	for _, stall := range []time.Duration{5600 * time.Millisecond, 11 * time.Second} {
		for begins := time.Millisecond / 2; begins < 12*time.Millisecond; begins += time.Millisecond {
			t.Run(fmt.Sprint(stall, " after ", begins), func(t *testing.T) {
				virtual(t, func(t *testing.T) {
					keys, policy := testMembers(t, 2)
					a := start(t, "a", newFake(keys[0], policy), Options{})
					b := start(t, "b", newFake(keys[1], policy), Options{Bootstrap: a.node.Addrs()})
					time.Sleep(begins)
					simulationOf(t).Set(map[wire.Link]bool{{From: 0, To: 1}: true, {From: 1, To: 0}: true}, 0)
					time.Sleep(stall)
					simulationOf(t).Set(nil, 0)
					time.Sleep(30 * time.Second)
					if !gossipsBothWays(a, b) {
						t.Error("a write has waited for a sync")
					}
				})
			})
		}
	}
}
