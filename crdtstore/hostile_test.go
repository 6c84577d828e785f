package crdtstore

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"fmt"
	"strings"
	"testing"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// forge makes a valid block of its own origin on top of the given blocks.
func (n *testNet) forge(key ed25519.PrivateKey, incarnation, seq uint64, prev record.Digest, priority uint64, links []record.Digest, writes ...*record.Write) []byte {
	b := &record.Bundle{Origin: record.KeyOf(key), Incarnation: incarnation, Seq: seq, Prev: prev, Writes: writes}
	b.Sign(key, n.id, links)
	return record.EncodeBlock(links, priority, b.Encode())
}

func (n *testNet) genesisDigest() record.Digest { return record.DigestOf(record.GenesisBlock(n.id, 0)) }

// TestG10_ManyOriginsCostNothingLater holds that an own block does not grow with the origins that somebody invents.
func TestG10_ManyOriginsCostNothingLater(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n, a, b, _ := three(t, 1)
	var parcels []record.Parcel
	for i := range 1100 { // origins that no policy ever named
		key := testKey(fmt.Sprint("stranger", i))
		parcels = append(parcels, record.Parcel{Block: n.forge(key, 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()})})
	}
	res, err := a.Ingest(context.Background(), b.self, parcels)
	if err != nil || res.Invalid != nil || res.New != len(parcels) {
		t.Fatalf("%+v, %v", res, err)
	}
	a.put("/p", "v")
	if block, err := record.ParseBlock(a.published()[0].Block); err != nil || len(block.Links) != 1 {
		t.Fatalf("the block of a put has %d links, %v", len(block.Links), err)
	}
	checkHeads(t, a)
	meet(a, b)
	if b.get("/p") != "v" || b.BlockDigest() != a.BlockDigest() {
		t.Fatal("b does not follow")
	}
}

func TestG6_ForgedAmongOthers(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	var parcels []record.Parcel
	forged := 0
	for i := range 300 {
		links := []record.Digest{n.genesisDigest()}
		bundle := &record.Bundle{Origin: record.KeyOf(testKey(fmt.Sprint("stranger", i))), Incarnation: 1, Seq: 1}
		bundle.Sign(testKey(fmt.Sprint("stranger", i)), n.id, links)
		if i > 100 && i%7 == 0 { // groups without one, and with several
			bundle.Sig[0] ^= 1
			forged++
		}
		parcels = append(parcels, record.Parcel{Block: record.EncodeBlock(links, 2, bundle.Encode())})
	}
	res, err := a.Ingest(context.Background(), b.self, parcels)
	if err != nil || res.Invalid == nil || res.New != len(parcels)-forged {
		t.Fatalf("%d of %d are forged: %+v, %v", forged, len(parcels), res, err)
	}
}

func TestG10_BlockRuleHoldsAtTheDoor(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	genesis := []record.Digest{n.genesisDigest()}
	key := testKey("b")
	first := n.forge(key, 7, 1, record.Digest{}, 2, genesis)
	ctx := context.Background()
	if res, err := a.Ingest(ctx, a.self, []record.Parcel{{Block: first}}); err != nil || res.New != 1 {
		t.Fatalf("a valid block: %+v, %v", res, err)
	}
	d := record.DigestOf(first)
	for name, block := range map[string][]byte{
		"gap in the sequence": n.forge(key, 7, 3, d, 3, []record.Digest{d}),
		"other incarnation":   n.forge(key, 8, 2, d, 3, []record.Digest{d}),
		"other origin":        n.forge(testKey("c"), 7, 2, d, 3, []record.Digest{d}),
		"other network":       (&testNet{id: record.NetworkID{1}}).forge(key, 7, 2, d, 3, []record.Digest{d}),
		"genesis of its own":  record.EncodeBlock(nil, 1, record.GenesisValue(record.NetworkID{1}, 0)),
		"priority too high":   n.forge(key, 7, 2, d, 4, []record.Digest{d}),
		"priority too low":    n.forge(key, 7, 2, d, 2, []record.Digest{d}),
		"first, but high":     n.forge(key, 9, 1, record.Digest{}, 3, genesis),
	} {
		res, err := a.Ingest(ctx, a.self, []record.Parcel{{Block: block}})
		if err != nil || res.Invalid == nil || res.New != 0 {
			t.Errorf("%s: %+v, %v", name, res, err)
		}
	}
	// What only agents of format 1 check is no reason to refuse a block: hosts that dropped what it links to could not.
	for name, block := range map[string][]byte{
		"priority of another link": n.forge(key, 7, 2, d, 1<<62, []record.Digest{d, {0xff}}),
		"a link that nobody has":   n.forge(key, 7, 2, d, 3, []record.Digest{{1}}),
	} {
		if res, err := a.Ingest(ctx, a.self, []record.Parcel{{Block: block}}); err != nil || res.New != 1 {
			t.Errorf("%s: %+v, %v", name, res, err)
		}
	}
	a.put("/p", "goes on")
	checkHeads(t, a)
}

func TestG6_EntryUnderAForeignPath(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	p := n.policy(hosts, "a peer", "b peer", "a / rw", "b /b rw")
	a := n.start("a", nil)
	a.apply(p)
	a.put("/certs/key", "good")
	// b names an entry of /certs/key under tags that it may write: of /b, and of /b with the path key of /certs/key.
	key := testKey("b")
	for i, tags := range [][]record.Tag{
		n.id.Tags("/b"),
		{n.id.TagOf("/b"), n.id.PathKey("/certs/key")},
		n.id.Tags("/certs/key"),
	} {
		e := &record.Entry{Kind: record.KindPut, Path: "/certs/key", Value: []byte("evil")}
		w := &record.Write{Author: record.KeyOf(key), HLC: record.HLCFromMilli(n.clock.wall + 1000), Slots: []record.Slot{{Entry: e.ID(), Tags: tags}}}
		block := n.forge(key, uint64(i), 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)
		res, err := a.Ingest(context.Background(), record.KeyOf(key), []record.Parcel{{Block: block, Entries: [][]byte{e.Encode()}}})
		if err != nil || res.New != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
	}
	if got := a.tree(); got != "/certs/key=good " {
		t.Fatalf("a shows %q", got)
	}
	if st := a.Stats(); st.Unready != 0 || st.Missing != 0 {
		t.Fatalf("void slots are waited for: %+v", st)
	}
}

// TestG7_SecretNamedUnderOtherTags holds that b does not get an entry of /secret by naming it in a write to a path that it may read,
// not even from a host that has both writes one behind the other in one segment.
func TestG7_SecretNamedUnderOtherTags(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	p := n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "c / r", "b /open rw")
	a, c := n.start("a", nil), n.start("c", nil)
	a.apply(p)
	c.apply(p)
	a.put("/secret", strings.Repeat("hidden ", apply.DefaultSizes.SegmentFrom/7+1))
	var secret record.Parcel
	if err := a.Missing(t.Context(), nil, c.self, func(p record.Parcel) error { secret = p; return nil }); err != nil {
		t.Fatal(err)
	}
	stolen, err := record.ParseReceived(secret.Entries[0])
	if err != nil {
		t.Fatal(err)
	}
	key := testKey("b")
	e := &record.Entry{Kind: record.KindPut, Path: "/open/1", Value: make([]byte, apply.DefaultSizes.SegmentFrom)}
	w := &record.Write{Author: record.KeyOf(key), HLC: record.HLCFromMilli(n.clock.wall), Slots: []record.Slot{
		{Entry: e.ID(), Tags: n.id.Tags("/open/1")},
		{Entry: stolen.IDs()[0], Tags: n.id.Tags("/open/2")},
	}}
	forged := record.Parcel{Block: n.forge(key, 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w), Entries: [][]byte{e.Encode()}}
	if res, err := c.Ingest(t.Context(), a.self, []record.Parcel{forged, secret}); err != nil || res.New != 2 {
		t.Fatalf("%+v, %v", res, err)
	}
	sent := 0
	if err := c.Missing(t.Context(), nil, record.KeyOf(key), func(p record.Parcel) error {
		for _, entry := range p.Entries {
			sent++
			if bytes.Contains(entry, []byte("hidden")) {
				t.Error("b gets the entry of /secret")
			}
		}
		return nil
	}); err != nil || sent == 0 {
		t.Errorf("%d entries were sent, %v", sent, err)
	}
}

func TestG10_WrappedBundleIsRefused(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/p", "v")
	var raw []byte
	if err := a.Missing(context.Background(), nil, b.self, func(p record.Parcel) error { raw = p.Block; return nil }); err != nil {
		t.Fatal(err)
	}
	good, err := record.ParseBlock(raw)
	if err != nil {
		t.Fatal(err)
	}
	other := n.forge(testKey("c"), 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()})
	if res, err := a.Ingest(context.Background(), b.self, []record.Parcel{{Block: other}}); err != nil || res.New != 1 {
		t.Fatalf("%+v, %v", res, err)
	}
	for name, wrapped := range map[string][]byte{
		"on other links":          record.EncodeBlock([]record.Digest{record.DigestOf(other)}, 3, good.Encode()),
		"with another priority":   record.EncodeBlock(good.Links, good.Priority+1, good.Encode()),
		"with the highest of all": record.EncodeBlock(good.Links, 1<<63, good.Encode()),
	} {
		res, err := a.Ingest(context.Background(), b.self, []record.Parcel{{Block: wrapped}})
		if err != nil || res.New != 0 || res.Invalid == nil {
			t.Errorf("an honest bundle %s: %+v, %v", name, res, err)
		}
	}
	if a.alarmed("identity-reused") || a.alarmed("fork") {
		t.Fatal("the origin is blamed")
	}
}

// TestG1_RunningHostThatWasCloned: the copy of a virtual machine goes on with the chain of the first, since it has its memory,
// too. All that either writes arrives.
func TestG1_RunningHostThatWasCloned(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/before", "v")
	chain, _ := a.loop.Own()
	end, _ := a.loop.Chains.End(chain)
	meet(a, b)
	a.put("/a", "of the first")
	for i := range 20 { // some with a lower digest than the block of the first
		e := &record.Entry{Kind: record.KindPut, Path: fmt.Sprint("/clone/", i), Value: []byte("v")}
		w := &record.Write{Author: a.self, HLC: record.HLCFromMilli(n.clock.wall + 1), Slots: []record.Slot{{Entry: e.ID(), Tags: n.id.Tags(e.Path)}}}
		block := n.forge(testKey("a"), chain.Incarnation, end.Seq+1, end.Digest, end.Seq+2, []record.Digest{end.Digest}, w)
		if res, err := b.Ingest(t.Context(), a.self, []record.Parcel{{Block: block, Entries: [][]byte{e.Encode()}}}); err != nil || res.New != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
	}
	meet(a, b)
	a.put("/after", "of the first")
	meet(a, b)
	if got := b.get("/after"); got != "of the first" || b.tree() != a.tree() || b.BlockDigest() != a.BlockDigest() {
		t.Errorf("b shows %q; all: %s\na: %s", got, b.tree(), a.tree())
	}
}

// TestG1_CloneThatReplacedTheChain: the copy of a virtual machine wrote more blocks into the chain of the first than that one has, and
// replaced all of them. What the first writes now is not among them.
func TestG1_CloneThatReplacedTheChain(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	a.put("/before", "v")
	chain, _ := a.loop.Own()
	end, _ := a.loop.Chains.End(chain)
	mark := record.Mark{Incarnation: chain.Incarnation, Seq: end.Seq + 5}
	meet(a, b)
	w := &record.Write{Author: a.self, HLC: record.HLCFromMilli(n.clock.wall + 1), Slots: []record.Slot{mark.Slot(n.id)}}
	block := n.forge(testKey("a"), 7, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)
	for _, x := range []*node{a, b} {
		if res, err := x.Ingest(t.Context(), b.self, []record.Parcel{{Block: block}}); err != nil || res.New != 1 {
			t.Fatalf("%+v, %v", res, err)
		}
	}
	a.put("/after", "v")
	meet(a, b)
	if b.tree() != a.tree() || b.BlockDigest() != a.BlockDigest() {
		t.Errorf("b shows %s, a %s", b.tree(), a.tree())
	}
}

// TestG6_SlotUnderForeignPrefixes: a hostile member names the key of a path with a prefix that this agent may not read, so
// that the slot is stored without a look at the path. The path goes on showing what it showed, and takes puts.
func TestG6_SlotUnderForeignPrefixes(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.policy([]string{"a", "m"}, "* peer", "a /a rw", "m / rw"))
	for range apply.DefaultSizes.Window {
		a.put("/a/x", "again")
	}
	own := n.id.Tags("/a/x")
	mixed := record.Slot{Entry: record.ID{1}, Tags: []record.Tag{n.id.Tags("/m")[0], own[1]}}
	w := &record.Write{
		Author: record.KeyOf(testKey("m")), HLC: record.HLCFromMilli(n.clock.wall + 1000),
		Slots: []record.Slot{{Entry: record.ID{2}, Tags: n.id.Tags("/m")}, mixed},
	}
	block := n.forge(testKey("m"), 1, 1, record.Digest{}, 2, []record.Digest{n.genesisDigest()}, w)
	r, err := a.Ingest(context.Background(), record.KeyOf(testKey("m")), []record.Parcel{{Block: block}})
	if err != nil || r.Invalid != nil || r.New != 1 {
		t.Fatal(r, err)
	}
	if got := a.get("/a/x"); got != "again" {
		t.Errorf("after the slot it shows %q", got)
	}
	a.put("/a/x", "new")
	if got := a.get("/a/x"); got != "new" {
		t.Errorf("after a put it shows %q", got)
	}
}
