package p2p

import (
	"testing"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// TestRepeatedGossipIsNotListenedTo: duplicates are not forwarded, and a peer that sends many is ignored. New blocks that it sends
// later are taken.
func TestRepeatedGossipIsNotListenedTo(t *testing.T) {
	kx := testKey(t)
	a, c := pair(t, func(p *fakePolicy, _, _ record.PublicKey) { p.Keys = append(p.Keys, record.KeyOf(kx)) })
	policy, _ := a.Rights().(*fakePolicy)
	x := newFake(kx, policy)
	host := rawPeer(t, kx)
	eventually(t, func() bool {
		return host.Connect(t.Context(), addrInfo(t, a.node.Addrs()[0])) == nil && connectedPeers(a) == 2
	}, "x connects")
	topic, _ := subscribe(t, host, a)
	send := func(out ...record.Outgoing) {
		t.Helper()
		for _, m := range pack(out, policy) {
			if err := topic.Publish(t.Context(), m); err != nil {
				t.Fatal(err)
			}
		}
	}
	old := x.put([]byte("v"), "/old")
	eventually(t, func() bool { send(old); return c.holds("/old") != 0 }, "c gets it")
	passedOn := c.node.stats.received.Load()
	eventually(t, func() bool {
		for range limits.Duplicates.AtOnce {
			send(old)
		}
		return limited(t, a.node, "repeats") > 0
	}, "a stops to listen")
	if now := c.node.stats.received.Load(); now > passedOn+4*int64(len(old.Block)) { // some were on their way
		t.Errorf("%d bytes of repetitions were passed on", now-passedOn)
	}
	fresh := x.put([]byte("v"), "/new")
	eventually(t, func() bool { send(old, fresh); return a.holds("/new") != 0 }, "a takes a new block")
}

// TestDuplicate: which messages are not forwarded, and which of them the sender is to blame for.
func TestDuplicate(t *testing.T) {
	a, _ := pair(t, nil)
	block := func(raw []byte) *record.Block {
		t.Helper()
		b, err := record.ParseBlock(raw)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	seen := a.node.broadcaster.seen
	old := block(a.put([]byte("v"), "/old").Block)
	pushed := a.put([]byte("v"), "/pushed")
	push := codec.AppendParcel(nil, record.Parcel{Block: pushed.Block})
	if _, err := a.node.broadcaster.seen.readParcels(push); err != nil {
		t.Fatal(err)
	}
	own := a.put([]byte("v"), "/own")
	a.node.Publish(own)
	unknown := block(newFake(a.key, &fakePolicy{}).put([]byte("v"), "/unknown").Block)
	forwarded := block(a.put([]byte("v"), "/forwarded").Block)
	seen.add(forwarded.Digest, "b")
	first := block(a.put([]byte("v"), "/first").Block)
	seen.add(first.Digest, "b")
	both := block(a.put([]byte("v"), "/both").Block)
	seen.add(both.Digest, "b")
	for _, c := range []struct {
		name             string
		from             peer.ID
		blocks           []*record.Block
		duplicate, blame bool
	}{
		{"held for long", "b", []*record.Block{old}, true, true},
		{"pushed lately", "b", []*record.Block{block(pushed.Block)}, false, false},
		{"own", "b", []*record.Block{block(own.Block)}, false, false},
		{"unknown", "b", []*record.Block{unknown}, false, false},
		{"gossiped by another", "c", []*record.Block{forwarded}, true, false},
		{"of its own, gossiped by another", a.self.PeerID(), []*record.Block{first}, false, false},
		{"gossiped by itself", "c", []*record.Block{forwarded}, true, true},
		{"gossiped by itself and held for long", "c", []*record.Block{forwarded, old}, true, true},
		{"gossiped by itself and by another", "c", []*record.Block{forwarded, both}, true, false},
		{"one of them unknown", "c", []*record.Block{forwarded, old, unknown}, false, false},
		{"one of them pushed", "c", []*record.Block{forwarded, old, block(pushed.Block)}, false, false},
	} {
		if duplicate, blame := a.node.broadcaster.duplicate(&codec.Gossip{Blocks: c.blocks}, c.from); duplicate != c.duplicate || blame && duplicate != c.blame {
			t.Errorf("%s: duplicate %v, blame %v", c.name, duplicate, blame)
		}
	}
	for i := range maxSeenBlocks { // so many that those of the last seconds are not all remembered
		seen.add(record.DigestOf([]byte{byte(i), byte(i >> 8)}), "")
	}
	if duplicate, _ := a.node.broadcaster.duplicate(&codec.Gossip{Blocks: []*record.Block{old}}, "b"); duplicate {
		t.Error("a block that may have come a moment ago is not forwarded")
	}
}

func TestSeenBlocksAreBounded(t *testing.T) {
	r := newSeenBlocks()
	for i := range 19 {
		r.add(record.Digest{byte(i)}, "a")
	}
	if got := r.notGossiped([]record.Digest{{1}, {200}}); len(got) != 1 || got[0] != (record.Digest{200}) {
		t.Errorf("not gossiped %v", got)
	}
	for i := range 2 * maxSeenBlocks {
		r.add(record.DigestOf([]byte{byte(i), byte(i >> 8)}), "a")
	}
	if len(r.by) != maxSeenBlocks || len(r.order) != maxSeenBlocks {
		t.Errorf("%d blocks remembered, want %d", len(r.by), maxSeenBlocks)
	}
}
