package p2p

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/internal/record"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

func TestOtherNetworkIsRefused(t *testing.T) {
	var log lines
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	a := start(t, "a", newFake(ka, policy), Options{Log: log.logger()})
	a.publish([]byte("v"), "/x")
	rb := newFake(kb, policy)
	n, err := New(Options{Key: kb, Network: record.NetworkID{9}, Bootstrap: a.node.Addrs()})
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- n.Run(ctx, rb) }()
	eventually(t, func() bool { return log.has("another network") }, "a says so")
	if rb.blockCount() != 1 {
		t.Error("blocks crossed the border of the network")
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestG10_GarbageOnEveryStream(t *testing.T) {
	good := (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode()
	frame := func(kind byte, payload []byte) []byte {
		return append(binary.BigEndian.AppendUint32([]byte{kind}, uint32(len(payload))), payload...)
	}
	random := make([]byte, 4096)
	if _, err := rand.Read(random); err != nil {
		t.Fatal(err)
	}
	bomb := codec.Compress(make([]byte, 64<<20))
	garbage := [][]byte{
		{},                                   // nothing
		random,                               //
		{codec.FrameHello, 0},                // half a header
		{codec.FrameHello, 255, 255, 255, 1}, // a giant length
		{codec.FrameHello, 0, 0, 1, 0, 7},    // half a frame
		frame(codec.FrameHello, nil),
		frame(codec.FrameHello, make([]byte, 100)),
		bytes.Repeat(frame(99, random[:10]), 100), // only unknown frames
		append(frame(codec.FrameHello, good), random...),
		frame(codec.FrameHello, good), // and then silence
		append(frame(codec.FrameHello, good), frame(codec.FrameHello, good)...),
		frame(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat, Record: random}).Encode()),
	}
	for kind := range byte(64) {
		for _, payload := range [][]byte{random, nil, bomb, codec.Compress(random)} {
			garbage = append(garbage, append(frame(codec.FrameHello, good), frame(kind, payload)...))
		}
	}
	// Each sender stops just before it would be banned.
	batches := slices.Collect(slices.Chunk(garbage, limits.Violations-1))
	protocols := []protocol.ID{protoSync, protoEntry, protoPolicy}
	var keys []ed25519.PrivateKey
	a, b := pair(t, func(p *fakePolicy, _, _ record.PublicKey) {
		for range len(batches) * len(protocols) {
			keys = append(keys, testKey(t))
			p.Keys = append(p.Keys, record.KeyOf(keys[len(keys)-1]))
		}
	})
	to := addrInfo(t, a.node.Addrs()[0])
	for i, key := range keys {
		x := rawPeer(t, key)
		eventually(t, func() bool { return x.Connect(t.Context(), to) == nil }, "x connects")
		for _, bytes := range batches[i/len(protocols)] {
			s, err := x.NewStream(t.Context(), to.ID, protocols[i%len(protocols)])
			if err != nil {
				t.Fatal(err)
			}
			_ = s.SetDeadline(time.Now().Add(time.Second))
			_, _ = s.Write(bytes)
			_ = s.CloseWrite()
			_, _ = io.Copy(io.Discard, io.LimitReader(s, 1<<20))
			_ = s.Reset()
		}
		x.Close()
	}
	a.publish([]byte("v"), "/after/a")
	b.publish([]byte("v"), "/after/b")
	eventually(t, func() bool { return connectedPeers(a) == 1 && equal(a, b)() }, "a and b are still connected and in sync")
}
