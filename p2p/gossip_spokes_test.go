package p2p

import (
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
)

// startStar starts a hub and so many shops behind NAT. It returns the shops once the hub knows them as such.
func startStar(t *testing.T, count int) (shops []*agent) {
	simulationOf(t).SetStar(0)
	keys, policy := testMembers(t, 1+count)
	hub := start(t, "hub", newFake(keys[0], policy), Options{})
	for _, k := range keys[1:] {
		shops = append(shops, start(t, "shop", newFake(k, policy), Options{Bootstrap: hub.node.Addrs()}))
	}
	time.Sleep(syncEvery)
	return shops
}

func TestHubPassesAWriteOnToAllShopsAtOnce(t *testing.T) {
	virtual(t, func(t *testing.T) {
		shops := startStar(t, meshMost+2) // the hub's mesh, the writer and one more
		for _, writer := range shops {
			writer.publish([]byte("v"), "/a")
			eventuallyIn(t, 50*time.Millisecond, equal(shops...), "a write arrives at once")
		}
	})
}

// A host that was cut off delivers its writes by a sync, and gossip does not pass those on.
func TestG11_HubTellsAllShopsWhatASyncHasBrought(t *testing.T) {
	for name, count := range map[string]int{"all in its mesh": meshMost - 1, "more than its mesh": 2 * meshMost} {
		t.Run(name, func(t *testing.T) {
			virtual(t, func(t *testing.T) {
				shops := startStar(t, count)
				for _, writer := range shops[:meshMost-1] {
					writer.put([]byte("v"), "/a")
					eventuallyIn(t, syncEvery/2, equal(shops...), "all shops have a write that was not gossiped")
				}
			})
		})
	}
}

func TestHubHintsItsSpokesOnceAfterSyncs(t *testing.T) {
	t.Parallel()
	members := make([]*session, meshMost)
	for i := range members {
		members[i] = newSession(record.PublicKey{byte(i)}, member)
	}
	spoke, other := members[0], members[1]
	spoke.few.Store(1)
	var sp spokes
	for _, step := range []struct {
		name                 string
		pulled, loaded, want bool
	}{
		{name: "no sync has brought a block"},
		{name: "a sync brings blocks", pulled: true},
		{name: "it brings more", pulled: true},
		{name: "it has ended", want: true},
		{name: "nothing is new"},
		{name: "a sync under load", pulled: true, loaded: true},
		{name: "it has ended under load", loaded: true},
	} {
		sp.pulled = func() bool { return step.pulled }
		sp.loaded = func() bool { return step.loaded }
		sp.hintAfterSyncs(members)
		hinted := len(spoke.hintSignal) > 0
		if hinted {
			<-spoke.hintSignal
		}
		if hinted != step.want {
			t.Errorf("%s: the spoke got a hint: %t", step.name, hinted)
		}
		if len(other.hintSignal) > 0 {
			t.Fatalf("%s: a member with many connections got a hint", step.name)
		}
	}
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
