package p2p

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
	"syncagent/test/wire"
)

// chain starts members in virtual time, each of which is connected only to the one before and the one after it: nobody can dial the addresses that
// they announce.
func chain(t *testing.T, n int) []*agent {
	t.Helper()
	keys, policy := testMembers(t, n)
	var hs []*agent
	for i, k := range keys {
		o := Options{Announce: []string{"/ip4/127.0.0.1/tcp/1"}}
		name := fmt.Sprintf("n%d", i)
		o.Report = func(asker record.PublicKey) []byte { return []byte(name + " for " + asker.String()) }
		o.Listing = func(_ record.PublicKey, fn func(progress.PathVersion) error) (int64, error) {
			return 0, errors.Join(fn(progress.PathVersion{Path: "/all"}), fn(progress.PathVersion{Path: "/only/" + name}))
		}
		if i > 0 {
			o.Bootstrap = []string{hs[i-1].node.host.Network().ListenAddresses()[0].String() + "/p2p/" + hs[i-1].self.String()}
		}
		hs = append(hs, start(t, name, newFake(k, policy), o))
	}
	for i, h := range hs {
		eventually(t, func() bool { return connectedPeers(h) == min(i, 1)+min(n-1-i, 1) }, "%s connects", h.name)
	}
	return hs
}

// TestQuestionsOverOthers: a member answers every question of one that it is not connected to, over one relay and over several,
// and knows who asks.
func TestQuestionsOverOthers(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 5)
		a, ctx := hs[0], t.Context()
		for _, b := range hs[1:] {
			eventually(t, func() bool { _, err := a.node.Report(ctx, b.self); return err == nil }, "%s is found", b.name)
			if got, err := a.node.Report(ctx, b.self); err != nil || string(got) != b.name+" for "+a.self.String() {
				t.Errorf("report of %s: %q, %v", b.name, got, err)
			}
			p, err := a.node.Follow(ctx, b.self, []progress.PathVersion{{Path: "/x", Version: record.Version{HLC: 1}}}, progress.StageTriggered)
			if err != nil || !p.Done(progress.StageTriggered) {
				t.Errorf("progress of %s: %+v, %v", b.name, p, err)
			}
			c, err := a.node.Compare(ctx, b.self, func(bool, int) {})
			if err != nil || c.Here != 2 || len(c.Paths) != 2 || c.Paths[1].Path != "/only/"+b.name {
				t.Errorf("comparison with %s: %+v, %v", b.name, c, err)
			}
		}
		if n := connectedPeers(a); n != 1 {
			t.Errorf("now it has %d connections", n)
		}
		i := slices.IndexFunc(a.node.Peers(), func(p PeerStatus) bool { return p.Peer == hs[2].self })
		if p := a.node.Peers()[i]; p.Version != "test" || p.Connected {
			t.Errorf("%+v", p)
		}
	})
}

// TestAwayIsAway: a member that is off cannot be reached over others either, and one that comes back can.
func TestAwayIsAway(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		hs[2].stop()
		eventually(t, func() bool { return connectedPeers(hs[1]) == 1 }, "its neighbour notices")
		if got, err := hs[0].node.Report(t.Context(), hs[2].self); !errors.Is(err, ErrNotConnected) {
			t.Errorf("%q, %v", got, err)
		}
		start(t, "again", hs[2].fakeReplica, hs[2].o)
		eventually(t, func() bool { _, err := hs[0].node.Report(t.Context(), hs[2].self); return err == nil }, "it answers again")
	})
}

// TestRelayedMembersOnlyAsk: over another member nobody can replicate, and a host that is no member any more gets no answer.
func TestRelayedMembersOnlyAsk(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		a, c := hs[0], hs[2]
		var s *session
		eventually(t, func() (found bool) { s, _ = a.node.querier.reach(t.Context(), c.self); return s != nil }, "it is found")
		for _, kind := range []byte{codec.FramePull, codec.FrameAsk, codec.FrameHeads, codec.FramePeers, codec.FrameDigest, codec.FrameRelayed} {
			if _, err := a.node.querier.ask(t.Context(), s, protoSync, kind, nil); !errors.Is(err, codec.ErrRefused) {
				t.Errorf("frame %d: %v", kind, err)
			}
		}
		without := *c.policy
		without.Keys, without.Number = without.Keys[1:], 2
		c.node.Pause() // so that the relay does not learn of it
		c.setPolicy(&without)
		c.node.Resume()
		eventually(t, func() bool { return connectedPeers(c) == 1 }, "it is connected again")
		if got, err := a.node.Report(t.Context(), c.self); err == nil {
			t.Errorf("a host without membership was told %q", got)
		}
	})
}

// TestG10_SilentStreamOverARelayEnds: the member and the relay wait long for an asker, which may be on a slow line, but not for good.
func TestG10_SilentStreamOverARelayEnds(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		asker, relay, asked := hs[0], hs[1], hs[2]
		var s *session
		eventually(t, func() bool { s, _ = asker.node.querier.reach(t.Context(), asked.self); return s != nil }, "it is found")
		f, done, err := asker.node.streams.open(t.Context(), s, protoSync)
		if err != nil {
			t.Fatal(err)
		}
		defer done(nil)
		began := time.Now()
		_, _, err = f.Read(2 * limits.Queued)
		if waited := time.Since(began).Round(time.Minute); err == nil || waited != limits.Queued {
			t.Errorf("the stream ended after %s: %v", waited, err)
		}
		eventually(t, func() bool { return len(relay.node.limits.Of(asked.self.PeerID()).Relayed) == 0 }, "the relay is free again")
	})
}

// TestAskerIsNotBannedForTheMemberThatItAsks: a relay charges an invalid hello to the member that sent it.
func TestAskerIsNotBannedForTheMemberThatItAsks(t *testing.T) {
	kx := testKey(t)
	relay, asker := pair(t, func(p *fakePolicy, _, _ record.PublicKey) { p.Keys = append(p.Keys, record.KeyOf(kx)) })
	x, broken := rawPeer(t, kx), record.KeyOf(kx)
	x.SetStreamHandler(protoRelay, func(s network.Stream) {
		_ = codec.NewConn(s, nil).Write(codec.FrameHello, []byte("garbage"))
		_, _ = io.Copy(io.Discard, s)
	})
	joinRaw(t, relay, x)
	s := asker.node.sessions.members()[0]
	banned := func(p peer.ID) bool { return relay.node.limits.Of(p).Banned() }
	eventually(t, func() bool {
		if f, done, err := asker.node.streams.open(t.Context(), s, protoRelay); err == nil {
			_ = f.Write(codec.FrameRelay, broken[:])
			_, _, err = f.Read(time.Minute) // until the relay gives up
			done(err)
		}
		return banned(x.ID()) || banned(asker.self.PeerID())
	}, "one of them is banned")
	if got := count(t, relay.node.stats.garbage); got > limits.Violations || banned(asker.self.PeerID()) {
		t.Errorf("%d violations were counted, and the asker is banned: %v", got, banned(asker.self.PeerID()))
	}
}

// TestSearchPrefersAnotherRelayAfterAFailure: a member that claims every way first, and carries nothing, cannot cut two others off.
func TestSearchPrefersAnotherRelayAfterAFailure(t *testing.T) {
	goal := []record.PublicKey{{1}}
	liar, honest := newSession(record.PublicKey{2}, member), newSession(record.PublicKey{3}, member)
	for _, relays := range [][]*session{{liar}, {liar, honest}} {
		sr := &search{goals: func() []record.PublicKey { return goal }, failed: map[record.PublicKey]record.PublicKey{goal[0]: liar.key},
			missing: map[record.PublicKey]bool{goal[0]: true}, found: map[record.PublicKey]*session{}}
		for _, relay := range relays {
			sr.note(relay, sr.wanted(), 1)
		}
		if next := sr.endRound(); len(next) != 1 || next[0].over != relays[len(relays)-1] {
			t.Errorf("of %d relays the last one is not taken", len(relays))
		}
	}
}

// TestTransfersLeaveRoomForQuestions: transfers that last, as over a slow line, do not take all places of a relay.
func TestTransfersLeaveRoomForQuestions(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 3)
		asker, holder := hs[0].node, hs[2].self
		route := must(asker.querier.reach(t.Context(), holder))
		served := 0
		for range limits.Relayed {
			f, done, err := asker.streams.open(t.Context(), route, protoEntry)
			if err != nil {
				t.Fatal(err)
			}
			defer done(nil)
			err = f.Write(codec.FrameWants, codec.EncodeWants([]record.Want{{}}))
			if err == nil {
				_, _, err = f.Next(limits.Stall, codec.FrameAnswers)
			}
			if err != nil {
				done(err)
				continue
			}
			served++
		}
		if _, err := asker.Report(t.Context(), holder); err != nil || served != limits.Transfers {
			t.Errorf("question beside %d transfers: %v", served, err)
		}
	})
}

func TestUndialledMembersAreFound(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, rushAbove+2)
		hs := []*agent{start(t, "hub", newFake(keys[0], policy), Options{})}
		for i, k := range keys[2:] { // one member is off
			hs = append(hs, start(t, fmt.Sprint("n", i), newFake(k, policy), Options{Connections: 3, Bootstrap: hs[0].node.Addrs()}))
		}
		time.Sleep(3 * askEvery) // all have all addresses
		h := slices.MinFunc(hs, func(a, b *agent) int { return connectedPeers(a) - connectedPeers(b) })
		before, began := connectedPeers(h), time.Now()
		var far []int
		for i, other := range hs {
			if other != h && !h.node.Connected(other.self) {
				far = append(far, i)
			}
		}
		own := slices.Index(hs, h)
		simulationOf(t).Set(map[wire.Link]bool{{From: own, To: far[0]}: true, {From: far[0], To: own}: true}, 0)
		if found := len(h.node.Undialled(t.Context())); found+before != len(hs)-1 || connectedPeers(h) != len(hs)-2 {
			t.Errorf("%d connected and %d found of %d, then %d connected", before, found, len(hs)-1, connectedPeers(h))
		}
		hs[far[0]].stop()
		time.Sleep(demandWait / 4)
		if found := h.node.Undialled(t.Context()); len(found) > 0 || time.Since(began) >= 2*demandWait {
			t.Errorf("after one has stopped, %d are found; both calls took %s of virtual time", len(found), time.Since(began))
		}
	})
}

// TestQuestionOutlivesItsRelay: `hosts` must not list a member as away because the relay of the last question has gone.
func TestQuestionOutlivesItsRelay(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 4)
		relays := map[record.PublicKey]*agent{}
		dialsOnly := Options{Listen: []string{}}
		for _, k := range keys[:2] {
			relay := start(t, "relay", newFake(k, policy), Options{})
			relays[relay.self] = relay
			dialsOnly.Bootstrap = append(dialsOnly.Bootstrap, relay.node.Addrs()...)
		}
		a, b := start(t, "a", newFake(keys[2], policy), dialsOnly), start(t, "b", newFake(keys[3], policy), dialsOnly)
		eventually(t, func() bool { return connectedPeers(a) == 2 && connectedPeers(b) == 2 }, "both reach the relays")
		route := must(a.node.querier.reach(t.Context(), b.self))
		relays[route.over.key].stop()
		eventually(t, func() bool { return connectedPeers(a) == 1 }, "the relay is gone")
		if _, err := a.node.Report(t.Context(), b.self); err != nil {
			t.Error(err)
		}
	})
}

func TestSearchEndsAtItsGoal(t *testing.T) {
	virtual(t, func(t *testing.T) {
		hs := chain(t, 5)
		must(hs[0].node.Report(t.Context(), hs[2].self))
		if s, _ := hs[0].node.routes.lookUp(hs[4].self); s != nil {
			t.Error("it has gone on to a member that nobody wants")
		}
		if _, err := hs[0].node.Report(t.Context(), hs[4].self); err != nil {
			t.Errorf("that member counts as away: %v", err)
		}
	})
}
