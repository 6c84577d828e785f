package p2p

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

// TestGreedyPeerIsHeldUpAlone: a peer that wants more bytes than it may have is served more slowly, but gets everything. Others
// do not notice.
func TestGreedyPeerIsHeldUpAlone(t *testing.T) {
	const perSecond = 64 << 10 // 1,024 frames at once, then 16 a second
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{PeerBytes: perSecond})
	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 2 }, "all connect")
	f := sneak(t, x, a, protoSync)
	const asked = 1200
	for range asked {
		if err := f.Write(codec.FramePing, make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, func() bool { return limited(t, a.node, "bytes") > 0 }, "x is held up")
	b.publish([]byte("v"), "/b")
	a.publish([]byte("v"), "/a")
	eventually(t, equal(a, b), "others are not")

	a.node.SetPeerBytes(0)
	f = sneak(t, x, a, protoSync)
	for range asked {
		if err := f.Write(codec.FramePing, make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
	}
	for range asked {
		if kind, _, err := f.Read(time.Minute); err != nil || kind != codec.FramePong {
			t.Fatalf("frame %d, %v", kind, err)
		}
	}
}

// TestConnectingAnewResetsNoLimit: what a peer has used outlives its connections.
func TestConnectingAnewResetsNoLimit(t *testing.T) {
	const perSecond = 64 << 10
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{PeerBytes: perSecond})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "x connects")
	id := x.self.PeerID()
	for range 10 { // ten minutes
		a.node.limits.Of(id).ReserveBytes(limits.Bytes * perSecond)
	}
	closed := time.Now()
	a.node.closePeer(id)
	eventually(t, func() bool {
		return slices.ContainsFunc(a.node.host.Network().ConnsToPeer(id), func(c network.Conn) bool { return c.Stat().Opened.After(closed) })
	}, "x connects anew")
	if a.node.limits.Of(id).AllowGossip(1) {
		t.Error("x has as much as a peer that has used nothing")
	}
}

// TestPeerOverItsLimitIsNotDead: a peer that has to wait for all else can still greet and give signs of life, or its connections
// would be closed because it is silent.
func TestPeerOverItsLimitIsNotDead(t *testing.T) {
	const perSecond = 64 << 10
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{PeerBytes: perSecond})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
	for range 100 { // more than an hour
		a.node.limits.Of(x.self.PeerID()).ReserveBytes(limits.Bytes * perSecond)
	}
	f := sneak(t, x, a, protoSync)
	for _, kind := range []byte{codec.FramePing, codec.FrameDigest} {
		payload := make([]byte, 8)
		if kind == codec.FrameDigest {
			payload = codec.DigestNote{Ask: true}.Encode()
		}
		if err := f.Write(kind, payload); err != nil {
			t.Fatal(err)
		}
		if got, _, err := f.Read(time.Minute); err != nil || got != codec.FramePong && got != codec.FrameDigest {
			t.Fatalf("frame %d, %v", got, err)
		}
	}
}

// TestWorkIsChargedThatFewBytesCause: a small frame that decompresses to a large one, or makes us go over the whole store, is
// charged for what it costs.
func TestWorkIsChargedThatFewBytesCause(t *testing.T) {
	t.Parallel()
	work := map[string]func(f *codec.Conn) error{
		"vectors": func(f *codec.Conn) error {
			return f.Write(codec.FrameVector, codec.Compress(make([]byte, codec.PositionsPerFrame*codec.PositionSize)))
		},
		"comparisons": func(f *codec.Conn) error {
			if err := f.Write(codec.FrameCompare, nil); err != nil {
				return err
			}
			_, err := await(f, codec.FrameCompare, limits.Compare)
			return err
		},
	}
	for name, ask := range work {
		ka, kx := testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
		many := shelf{of: map[string]record.Version{}}
		for i := range 10_000 {
			many.of[fmt.Sprint("/k/", i)] = record.Version{HLC: 1}
		}
		a := start(t, "a", newFake(ka, policy), Options{PeerBytes: 64 << 10, Listing: many.list}) // 4 MiB at once
		x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
		eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
		f := sneak(t, x, a, protoSync)
		for range 10 {
			if err := ask(f); err != nil {
				t.Fatalf("%s: %v", name, err)
			}
			if limited(t, a.node, "bytes") > 0 {
				break
			}
		}
		eventually(t, func() bool { return limited(t, a.node, "bytes") > 0 }, "%s are charged", name)
	}
}

// TestG10_VectorsThatNoPullUses: a member sends vectors on several streams and never asks for blocks. What is remembered of
// them is bounded for all its streams together.
func TestG10_VectorsThatNoPullUses(t *testing.T) {
	t.Parallel()
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	a := start(t, "a", newFake(ka, policy), Options{})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 1 }, "connected")
	part := codec.EncodeVector(make([]record.Position, codec.PositionsPerFrame))[0]
	refused := 0
	for range 3 {
		f := sneak(t, x, a, protoSync)
		var err error
		for range codec.MaxVectorFrames - 1 {
			err = errors.Join(err, f.Write(codec.FrameVector, part))
		}
		err = errors.Join(err, f.Write(codec.FramePing, make([]byte, 8)))
		if _, _, answered := f.Read(time.Minute); err != nil || answered != nil {
			refused++
		}
	}
	if refused != 2 {
		t.Errorf("%d of 3 streams are refused, want all but the first", refused)
	}
	if held := a.node.sessions.of(x.self.PeerID()).remembered.Load(); held > codec.MaxVectorFrames*codec.PositionsPerFrame {
		t.Errorf("%d positions are remembered", held)
	}
}

// TestUnpackedBytesAreCharged: each of these frames is a few bytes on the wire, and more than its sender may have us unpack.
func TestUnpackedBytesAreCharged(t *testing.T) {
	n, err := New(Options{Key: testKey(t), PeerBytes: 1 << 10})
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // so that the test does not wait for the limit
	zeros := make([]byte, 1<<20)
	for i, kind := range []byte{codec.FrameVector, codec.FrameParcels, codec.FrameAnswers, codec.FramePush, codec.FramePolicy} {
		take := n.meter.takeFrame(ctx, newSession(record.KeyOf(testKey(t)), member))
		if raw, err := take(kind, codec.Compress(zeros)); err != nil || len(raw) != len(zeros) || limited(t, n, "bytes") != i+1 {
			t.Errorf("frame %d: %d bytes, %v, limited %d times", kind, len(raw), err, limited(t, n, "bytes"))
		}
	}
}
