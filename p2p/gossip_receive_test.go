package p2p

import (
	"bytes"
	"fmt"
	"testing"
	"time"

	pubsub "github.com/libp2p/go-libp2p-pubsub"
	pb "github.com/libp2p/go-libp2p-pubsub/pb"
	"github.com/libp2p/go-libp2p/core/peer"
	dto "github.com/prometheus/client_model/go"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

func TestConvergeByGossip(t *testing.T) {
	hs := cluster(t, 4)
	put := 0
	publish := func() {
		for i, h := range hs {
			h.publish([]byte("v"), fmt.Sprintf("/%d/%d", i, put))
			put++
		}
	}
	for range 10 {
		publish()
	}
	// Until gossip has connected the agents, a sync brings everything.
	eventually(t, func() bool {
		for _, h := range hs {
			var m dto.Metric
			if err := h.node.stats.blocks.WithLabelValues("gossip").Write(&m); err != nil || m.GetCounter().GetValue() == 0 {
				publish()
				return false
			}
		}
		return true
	}, "all got blocks by gossip")
	eventually(t, equal(hs...), "equal digests")
	for _, h := range hs {
		if got := h.holds("/"); got != put {
			t.Errorf("%s holds %d entries, want %d", h.name, got, put)
		}
	}
}

func TestG10_GarbageOnTheTopicAndTheSenderIsShutOut(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{})
	x := rawPeer(t, kx)
	topic := joinRaw(t, a, x)
	r := newFake(kx, policy)
	good := pack([]record.Outgoing{r.put([]byte("v"), "/good")}, policy)[0]
	if err := topic.Publish(t.Context(), good); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return a.holds("/good") == 1 }, "a member's block is taken")
	stray := pack([]record.Outgoing{r.put([]byte("v"), "/stray")}, policy)[0]
	e := record.Entry{Kind: record.KindPut, Path: "/not/named"}
	for i := range limits.Violations {
		b := append([]byte{byte(i)}, stray[1:]...)
		switch i % 4 {
		case 0:
			b = b[:len(b)-1]
		case 1:
			b = append(b, 0)
		case 2:
			b = b[:8]
		case 3:
			b = codec.AppendParcel(b[:8:8], record.Parcel{Block: r.put([]byte("v"), "/y").Block, Entries: [][]byte{e.Encode()}})
		}
		if err := topic.Publish(t.Context(), b); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func() bool { return a.node.gate.role(x.ID()) == stranger && connectedPeers(a) == 0 }, "x is shut out")
	if a.holds("/not") != 0 {
		t.Error("an entry that no block names was taken")
	}
}

// TestTopicCarriesBlocksOfMembersOnly: an agent that forwarded what a hostile member publishes by invented keys would be charged for
// it.
func TestTopicCarriesBlocksOfMembersOnly(t *testing.T) {
	ka, kx, stranger := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{})
	topic := joinRaw(t, a, rawPeer(t, kx))
	for _, o := range []record.Outgoing{newFake(stranger, policy).put([]byte("v"), "/stranger"), newFake(kx, policy).put([]byte("v"), "/member")} {
		if err := topic.Publish(t.Context(), pack([]record.Outgoing{o}, policy)[0]); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func() bool { return a.holds("/member") == 1 }, "a member's block is taken")
	if a.holds("/stranger") != 0 || a.blockCount() != 2 { // the genesis block and the member's
		t.Errorf("a stranger's block came by the topic; %d blocks", a.blockCount())
	}
}

// TestForgedBlocksAreNotForwarded: what a member publishes in the name of another goes no further. An agent forwards what an origin
// publishes itself before it has checked it, so it is not cut off for that.
func TestForgedBlocksAreNotForwarded(t *testing.T) {
	ka, kx, kv := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx), record.KeyOf(kv)}}
	a, victim := start(t, "a", newFake(ka, policy), Options{}), newFake(kv, policy)
	x, origin := record.KeyOf(kx).PeerID(), victim.self.PeerID()
	eventually(t, func() bool { return a.node.gate.role(x) == member }, "a knows its members")
	for i := range 2 * limits.Violations {
		good := victim.put([]byte("v"), fmt.Sprint("/p/", i))
		b, err := record.ParseBlock(good.Block)
		if err != nil {
			t.Fatal(err)
		}
		bundle := b.Encode()
		bundle[len(bundle)-1] ^= 1
		forged := record.Outgoing{Block: record.EncodeBlock(b.Links, b.Priority, bundle)}
		for _, tc := range []struct {
			name string
			from peer.ID
			o    record.Outgoing
			want pubsub.ValidationResult
		}{
			{"forged", x, forged, pubsub.ValidationReject},
			{"forged, from its origin", origin, forged, pubsub.ValidationAccept},
			{"forwarded", x, good, pubsub.ValidationAccept},
		} {
			m := &pubsub.Message{Message: &pb.Message{Data: pack([]record.Outgoing{tc.o}, policy)[0]}}
			if got := a.node.broadcaster.validate(t.Context(), tc.from, m); got != tc.want {
				t.Fatalf("%s: %v, want %v", tc.name, got, tc.want)
			}
		}
	}
	if a.node.limits.Of(x).Banned() {
		t.Error("who forwards is banned for what its origin may have sent")
	}
}

// TestRemovedMemberHearsNoGossip: it does not even get what is written right after the policy that removes it.
func TestRemovedMemberHearsNoGossip(t *testing.T) {
	t.Parallel()
	kx := testKey(t)
	a, c := pair(t, func(p *fakePolicy, _, _ record.PublicKey) { p.Keys = append(p.Keys, record.KeyOf(kx)) })
	x := rawPeer(t, kx)
	eventually(t, func() bool {
		return x.Connect(t.Context(), addrInfo(t, a.node.Addrs()[0])) == nil && connectedPeers(a) == 2
	}, "x connects")
	_, sub := subscribe(t, x, a)
	received := make(chan *pubsub.Message, 100)
	go func() {
		for m, err := sub.Next(t.Context()); err == nil; m, err = sub.Next(t.Context()) {
			received <- m
		}
	}()
	n := 0
	eventually(t, func() bool { a.publish([]byte("v"), fmt.Sprint("/before/", n)); n++; return len(received) > 0 }, "x hears what a writes")
	a.publish([]byte("v"), "/last")
	for m := range received {
		if bytes.Contains(m.Data, []byte("/last")) {
			break
		}
	}

	a.mu.Lock() // the policy is in force; that the node was not told yet is the worst that can be
	a.policy = &fakePolicy{Number: 2, Keys: []record.PublicKey{a.self, c.self}}
	a.mu.Unlock()
	for i := range 20 {
		a.publish([]byte("v"), fmt.Sprint("/after/", i))
	}
	eventually(t, func() bool { return c.holds("/after/19") != 0 }, "c gets it")
	select {
	case <-received:
		t.Error("a message reached a peer that is no member any more")
	case <-time.After(time.Second): // nothing must happen, so there is no condition to wait for
	}
}

// TestMessageSentToAllIsNotForwarded: only its origin may say that a message needs no forwarding.
func TestMessageSentToAllIsNotForwarded(t *testing.T) {
	keys, policy := testMembers(t, 3)
	a, origin := start(t, "a", newFake(keys[0], policy), Options{}), newFake(keys[1], policy)
	other := record.KeyOf(keys[2]).PeerID()
	eventually(t, func() bool { return a.node.gate.role(other) == member }, "a knows its members")
	for _, tc := range []struct {
		name, nonce string
		from        peer.ID
		want        pubsub.ValidationResult
	}{
		{"sent to all by its origin", codec.SentToAll, origin.self.PeerID(), pubsub.ValidationIgnore},
		{"another member says so", codec.SentToAll, other, pubsub.ValidationAccept},
		{"any other nonce", "none", origin.self.PeerID(), pubsub.ValidationAccept},
	} {
		m := &pubsub.Message{Message: &pb.Message{Data: pack([]record.Outgoing{origin.put([]byte("v"), "/p")}, policy)[0]}}
		copy(m.Data, tc.nonce)
		if got := a.node.broadcaster.validate(t.Context(), tc.from, m); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

func TestMessageSentToAllIsTaken(t *testing.T) {
	keys, policy := testMembers(t, 2)
	a := start(t, "a", newFake(keys[0], policy), Options{})
	topic := joinRaw(t, a, rawPeer(t, keys[1])) // it answers no sync
	m := pack([]record.Outgoing{newFake(keys[1], policy).put([]byte("v"), "/p")}, policy)[0]
	copy(m, codec.SentToAll)
	if err := topic.Publish(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	eventually(t, func() bool { return a.holds("/p") == 1 }, "a takes the block")
}

// TestBusyAgentAsksForForwardingWhileAMemberIsNotConnected: that member may be reached through the others.
func TestBusyAgentAsksForForwardingWhileAMemberIsNotConnected(t *testing.T) {
	br := &broadcaster{sessions: tableOf(&session{id: "b", role: member}, &session{id: "pinned", role: bootstrap})}
	three := &fakePolicy{Keys: make([]record.PublicKey, 3)}
	if !br.needsForwarding(three, 0) {
		t.Error("no forwarding although a member is not connected")
	}
	br.sessions.add(&session{id: "c", role: member})
	if br.needsForwarding(three, 0) {
		t.Error("a busy agent that is connected to all asks for forwarding")
	}
	if !br.needsForwarding(three, busyWithin) {
		t.Error("no forwarding for an agent that is not busy")
	}
}
