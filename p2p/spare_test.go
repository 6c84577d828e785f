package p2p

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	ma "github.com/multiformats/go-multiaddr"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/addrbook"
	"syncagent/p2p/internal/codec"
	"syncagent/test/wire"
)

const (
	healsWithin = 10 * time.Second // G11
	untilSpare  = 2*idleAfter + syncEvery
)

// partialNetwork starts some agents of a network with 70 members, each with one link. The first is the bootstrap host of the others.
func partialNetwork(t *testing.T, agents int) (hs []*agent) {
	keys, policy := testMembers(t, 70)
	for i, k := range keys[:agents] {
		o := Options{Connections: 1}
		if i > 0 {
			o.Bootstrap = hs[0].node.Addrs()
		}
		hs = append(hs, start(t, fmt.Sprint("n", i), newFake(k, policy), o))
	}
	return hs
}

// connectTwo connects two of the agents that have no reason of their own for it.
func connectTwo(t *testing.T, hs []*agent) (a, b *agent, release func()) {
	time.Sleep(askEvery + syncEvery)
	for _, a := range hs {
		for _, b := range hs {
			if a != b && !a.node.Connected(b.self) {
				release = a.node.Dial(b.self)
				eventually(t, func() bool { return a.node.Connected(b.self) && b.node.Connected(a.self) }, "they connect")
				return a, b, release
			}
		}
	}
	t.Fatal("all are connected")
	return nil, nil, nil
}

func TestIdleConnectionEndsAndIsNoDeparture(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b, release := connectTwo(t, partialNetwork(t, 5))
		release()
		eventuallyIn(t, untilSpare, func() bool { return !a.node.Connected(b.self) }, "the connection ends")
		time.Sleep(syncEvery)
		for h, other := range map[*agent]*agent{a: b, b: a} {
			_, departed := h.node.LastHeard()[other.self]
			if departed || h.node.relayed.mayLinger(other.self) || h.node.Connected(other.self) {
				t.Errorf("%s takes it for a departure, or has dialled again", h.name)
			}
		}
		if _, err := b.node.Report(t.Context(), a.self); err != nil {
			t.Error(err)
		}
	})
}

// TestLateSearchTakesNoIdleMemberForOff: `--wait connected` would skip it, and succeed.
func TestLateSearchTakesNoIdleMemberForOff(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b, release := connectTwo(t, partialNetwork(t, 5))
		release()
		eventuallyIn(t, untilSpare, func() bool { return !a.node.Connected(b.self) }, "the connection ends")
		var unfinished search
		unfinished.late.Store(true)
		if !a.node.querier.mayRun(t.Context(), b.self, &unfinished) {
			t.Error("the member counts as off")
		}
	})
}

func TestConnectionStaysWhileItIsOfUse(t *testing.T) {
	testkit.Slow(t)
	for name, keep := range map[string]func(t *testing.T, a, b *agent, release func()){
		"one side needs it": func(*testing.T, *agent, *agent, func()) { time.Sleep(untilSpare) },
		"it carries questions": func(t *testing.T, a, b *agent, release func()) {
			release()
			for range 2 * untilSpare / idleAfter {
				if _, err := b.node.Report(t.Context(), a.self); err != nil {
					t.Error(err)
				}
				time.Sleep(idleAfter / 2)
			}
		},
		"it is a bootstrap host of one side": func(t *testing.T, a, b *agent, release func()) {
			release()
			if err := b.node.SetBootstrap(slices.Concat(b.o.Bootstrap, a.node.Addrs())); err != nil {
				t.Fatal(err)
			}
			time.Sleep(untilSpare)
		},
	} {
		virtual(t, func(t *testing.T) {
			a, b, release := connectTwo(t, partialNetwork(t, 5))
			s := a.node.sessions.member(b.self)
			keep(t, a, b, release)
			if s.ended.Load() {
				t.Errorf("it has ended although %s", name)
			}
		})
	}
}

// TestOfferAloneEndsNoConnection: an earlier release skips it.
func TestOfferAloneEndsNoConnection(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b, release := connectTwo(t, partialNetwork(t, 5))
		release()
		time.Sleep(idleAfter / 2)
		earlier := newSession(b.self, member)
		earlier.lastUsed.Store(int64(uptime() - 2*idleAfter))
		spares := *a.node.spares
		spares.self, spares.sessions = "", tableOf(earlier, a.node.spares.standing()[0])
		spares.look(time.Now())
		if notes := earlier.notes.take(); len(notes) != 1 || notes[0].kind != codec.FrameSpare || earlier.witness() != "" {
			t.Errorf("want an offer and nothing else, got %v", notes)
		}
	})
}

func TestQuestionThatCrossesTheEndOfAConnectionIsRepeated(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := partialNetwork(t, 5)
		a, b, release := connectTwo(t, hs)
		release()
		time.Sleep(syncEvery)
		s := a.node.sessions.member(b.self)
		s.agreed.Store(&agreement{hs[0].self.PeerID(), time.Now()})
		a.node.closePeer(s.id)
		if _, err := a.node.querier.ask(t.Context(), s, protoSync, codec.FrameReport, nil); err != nil {
			t.Error(err)
		}
	})
}

func TestG14_MembersBehindARelayThatWasGivenUpAreNotCutOff(t *testing.T) {
	table, shop := newRelayedTable(), []record.PublicKey{{3}}
	relay, witness := newSession(record.PublicKey{1}, member), newSession(record.PublicKey{2}, member)
	witness.hello = &codec.Hello{}
	table.noteAnswer(relay, shop, shop)
	table.noteParted(relay, witness)
	if way := table.relay(shop[0]); way == nil || way.key != relay.key || way.over != witness {
		t.Error("the shop is not behind the witness and its relay")
	}
	table.noteDisconnected(witness)
	if c := table.all()[shop[0]]; !c.Cut {
		t.Errorf("without the witness: %+v", c)
	}
}

// between returns the links between two groups of hosts, in both directions.
func between(some, others []int) map[wire.Link]bool {
	links := map[wire.Link]bool{}
	for _, i := range some {
		for _, j := range others {
			links[wire.Link{From: i, To: j}] = true
			links[wire.Link{From: j, To: i}] = true
		}
	}
	return links
}

// TestG11_SitesMeetAgainThroughAGatewayThatIsNoBootstrapHost: hosts 0 to 2 are one site, 3 to 5 the other, and only 2 and 3 reach each other.
func TestG11_SitesMeetAgainThroughAGatewayThatIsNoBootstrapHost(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		apart, joined := between([]int{0, 1, 2}, []int{3, 4, 5}), between([]int{0, 1, 2}, []int{3, 4, 5})
		for l := range between([]int{2}, []int{3}) {
			delete(joined, l)
		}
		simulationOf(t).Set(joined, 0)
		keys, policy := testMembers(t, 70)
		for i := range 6 { // the keys select the links, and a link between the gateways would be dialled anyway
			keys[i] = ed25519.NewKeyFromSeed(bytes.Repeat([]byte{byte(i)}, ed25519.SeedSize))
			policy.Keys[i] = record.KeyOf(keys[i])
		}
		var hs []*agent
		for i, k := range keys[:6] {
			hub := []int{0, 0, 0, 5, 5, 5}[i]
			o := Options{Connections: 1, Bootstrap: []string{wire.TCPAddress(hub) + "/p2p/" + policy.Keys[hub].String()}}
			hs = append(hs, start(t, fmt.Sprint("n", i), newFake(k, policy), o))
		}
		gateway := hs[2].node
		time.Sleep(time.Second)
		if err := gateway.dialer.Connect(t.Context(), hs[3].self.PeerID(), []ma.Multiaddr{ma.StringCast(wire.TCPAddress(3))}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * untilSpare)
		if !gateway.Connected(hs[3].self) || time.Since(gateway.sessions.member(hs[3].self).since) < 2*untilSpare {
			t.Fatal("the only connection between the sites was given up")
		}
		for h, other := range map[*agent]*agent{hs[2]: hs[3], hs[3]: hs[2]} {
			if slices.Contains(h.node.spares.standing(), h.node.sessions.member(other.self)) {
				t.Fatalf("%s has a link to the other gateway: the test needs other keys", h.name)
			}
		}

		simulationOf(t).Set(apart, 0)
		time.Sleep(time.Hour)
		hs[1].publish([]byte("v"), "/one")
		hs[4].publish([]byte("v"), "/other")
		time.Sleep(syncEvery)
		simulationOf(t).Set(joined, 0)
		eventuallyIn(t, healsWithin, equal(hs...), "the sites are equal")
	})
}

// bookOfTheDead returns a file of peers in which these members have an address that takes no connections and refuses none.
func bookOfTheDead(t *testing.T, keys []ed25519.PrivateKey) string {
	file := filepath.Join(t.TempDir(), "peers.json")
	book := must(addrbook.Open(file))
	for _, key := range keys {
		must(book.SignOwn(libraryKey(key), record.KeyOf(key).PeerID(), []ma.Multiaddr{ma.StringCast("/ip4/192.0.2.1/tcp/7424")}, nil))
	}
	if err := book.Save(); err != nil {
		t.Fatal(err)
	}
	return file
}

// TestG11_PartitionHealsWhereMostMembersAreDead has the default number of links, and loses its bootstrap host for good.
func TestG11_PartitionHealsWhereMostMembersAreDead(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		const alive = 17
		keys, policy := testMembers(t, 100)
		hs := []*agent{start(t, "bootstrap", newFake(keys[0], policy), Options{PeersFile: bookOfTheDead(t, keys[alive:])})}
		var halves [2][]int
		for i := 1; i < alive; i++ {
			hs = append(hs, start(t, fmt.Sprint("n", i), newFake(keys[i], policy), Options{Bootstrap: hs[0].node.Addrs()}))
			halves[i%2] = append(halves[i%2], i)
		}
		hs[1].publish([]byte("v"), "/first")
		eventually(t, func() bool {
			return !slices.ContainsFunc(hs, func(h *agent) bool { return len(h.node.sessions.sorted()) < defaultLinks })
		}, "all have their links")
		hs[0].stop()
		time.Sleep(time.Minute)

		simulationOf(t).Set(between(halves[0], halves[1]), 0)
		time.Sleep(2 * time.Minute)
		hs[1].publish([]byte("v"), "/one")
		hs[2].publish([]byte("v"), "/other")
		time.Sleep(syncEvery)
		simulationOf(t).Set(nil, 0)
		eventuallyIn(t, healsWithin, equal(hs[1:]...), "the halves are equal")
	})
}
