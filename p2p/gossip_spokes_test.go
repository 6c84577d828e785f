package p2p

import (
	"testing"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/p2p/internal/codec"
)

func TestHubPassesAWriteOnToAllShopsAtOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		simulationOf(t).SetStar(0)
		keys, policy := testMembers(t, 1+meshMost+2) // the hub, its mesh, the writer and one more
		hub := start(t, "hub", newFake(keys[0], policy), Options{})
		var shops []*agent
		for _, k := range keys[1:] {
			shops = append(shops, start(t, "shop", newFake(k, policy), Options{Bootstrap: hub.node.Addrs()}))
		}
		time.Sleep(syncEvery)
		for _, writer := range shops {
			writer.publish([]byte("v"), "/a")
			eventuallyIn(t, 50*time.Millisecond, equal(shops...), "a write arrives at once")
		}
	})
}

func TestHostIsNoSpokeWhileTheNetworkIsLoaded(t *testing.T) {
	t.Parallel()
	hub := newSession(record.PublicKey{1}, member)
	hub.since = hub.since.Add(-meshForms)
	for _, step := range []struct {
		loaded bool
		want   codec.Few
	}{{true, 0}, {false, 1}, {true, 0}} {
		sp := spokes{loaded: func() bool { return step.loaded }}
		sp.tellIfFew([]*session{hub})
		if hub.toldFew != step.want {
			t.Errorf("loaded %t: the hub was told %d, want %d", step.loaded, hub.toldFew, step.want)
		}
	}
}

func TestOnlyAMemberWithFarFewerConnectionsIsASpoke(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		few  int32
		own  int
		want bool
	}{
		"a shop with two hubs":        {2, 51, true},
		"one of two sites":            {4, 8, true},
		"the mesh has room for all":   {1, meshMost - 1, false},
		"a full mesh is pruned":       {1, meshMost, true},
		"a small LAN":                 {8, 9, false},
		"many, or an earlier release": {0, 99, false},
	} {
		var s session
		s.few.Store(c.few)
		if got := s.isSpoke(c.own); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
