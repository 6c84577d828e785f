package p2p

import (
	"slices"
	"testing"
)

func TestCensusNamesTheMembersThatRun(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 4) // the last one is off
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		asker := start(t, "asker", newFake(keys[1], policy), Options{Bootstrap: hub.node.Addrs()})
		other := start(t, "other", newFake(keys[2], policy), Options{Bootstrap: hub.node.Addrs()})
		eventually(t, func() bool { return hub.node.Connected(other.self) && asker.node.Connected(hub.self) }, "the hub has both")
		namedBy := asker.node.Census(t.Context())
		if !slices.Contains(namedBy[other.self], hub.self) || namedBy[policy.Keys[3]] != nil || namedBy[asker.self] != nil {
			t.Errorf("the census is %v", namedBy)
		}
	})
}
