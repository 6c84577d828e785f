package p2p

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
)

// TestPeerIsServedOneAtATime: a peer that asks for blocks on several streams is answered on one after the other. Other peers are
// answered meanwhile.
func TestPeerIsServedOneAtATime(t *testing.T) {
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}}
	ra := newFake(ka, policy)
	var held, most atomic.Int32
	release := make(chan struct{})
	let := sync.OnceFunc(func() { close(release) })
	defer let()
	greedy := record.KeyOf(kx)
	ra.pulled = func(reader record.PublicKey) {
		if reader != greedy {
			return
		}
		if n := held.Add(1); n > most.Load() {
			most.Store(n)
		}
		<-release
		held.Add(-1)
	}
	a := start(t, "a", ra, Options{})
	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	x := start(t, "x", newFake(kx, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return connectedPeers(a) == 2 }, "all connect")
	const streams = 4
	var pulls []*codec.Conn
	for range streams {
		f := sneak(t, x, a, protoSync)
		if err := f.Write(codec.FramePull, nil); err != nil {
			t.Fatal(err)
		}
		pulls = append(pulls, f)
	}
	eventually(t, func() bool { return held.Load() > 0 }, "x is served")
	b.node.Pause()
	eventually(t, func() bool { return connectedPeers(b) == 0 }, "b is apart")
	a.put([]byte("v"), "/while-x-asks")
	b.node.Resume()
	eventually(t, func() bool { return b.holds("/while-x-asks") == 1 }, "b is served meanwhile")
	let()
	for _, f := range pulls {
		for {
			kind, _, err := f.Read(time.Minute)
			if err != nil {
				t.Fatal(err)
			}
			if kind == codec.FrameDone {
				break
			}
		}
	}
	if n := most.Load(); n != 1 {
		t.Errorf("%d requests of one peer were answered at a time", n)
	}
}

// TestFirstFramesOfAnAnswerAreSmall: so the receiver can begin while the rest is still read.
func TestFirstFramesOfAnAnswerAreSmall(t *testing.T) {
	var b bytes.Buffer
	f := codec.NewConn(pipe{&b, &b}, nil)
	w := codec.ParcelWriter{Send: sendTo(f)}
	for range 2000 {
		if err := w.Add(record.Parcel{Block: make([]byte, 1000)}); err != nil {
			t.Fatal(err)
		}
	}
	var sizes []int
	for {
		_, payload, err := f.Read(time.Second)
		if err != nil {
			break
		}
		raw, err := codec.Decompress(payload)
		if err != nil {
			t.Fatal(err)
		}
		sizes = append(sizes, len(raw))
	}
	if len(sizes) < 8 || sizes[0] > codec.FirstTargetSize || sizes[1] > 2*codec.FirstTargetSize || sizes[7] < codec.TargetSize-2000 || sizes[7] > codec.TargetSize {
		t.Errorf("frames of %d bytes", sizes)
	}
}

// TestNoBlocksForWhoIsNoMemberAnyMore: an answer may take longer than a membership.
func TestNoBlocksForWhoIsNoMemberAnyMore(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	ra := newFake(ka, &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}})
	a := start(t, "a", ra, Options{})
	s := &session{id: record.KeyOf(kx).PeerID(), key: record.KeyOf(kx)}
	eventually(t, func() bool { return a.node.gate.stillMember(s.id) == nil }, "x is a member")
	var b bytes.Buffer
	sends := func() error {
		return a.node.syncer.sendParcels(t.Context(), s, codec.NewConn(pipe{&b, &b}, nil), func(send func(record.Parcel) error) error {
			return send(record.Parcel{Block: []byte{1}})
		})
	}
	if err := sends(); err != nil {
		t.Fatal(err)
	}
	ra.mu.Lock()
	ra.policy = &fakePolicy{Number: 2, Keys: []record.PublicKey{a.self}}
	ra.mu.Unlock()
	if err := sends(); err == nil {
		t.Error("blocks are sent to a host that was removed")
	}
}

// trickle reads a stream at 1 KB a second.
func trickle(r io.Reader) {
	for {
		if _, err := io.CopyN(io.Discard, r, 1<<10); err != nil {
			return
		}
		time.Sleep(time.Second)
	}
}

// TestSlowReaderCostsLittleAndDelaysNobody: a member that asks for everything and reads its streams at 1 KB a second costs only
// the memory of bounded queues and stream windows. Others get everything at once.
func TestSlowReaderCostsLittleAndDelaysNobody(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	const many, window = 2000, 1 << 20 // values of 1,800 bytes; what a stream holds before anybody reads it
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	keys := []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}
	policy := &fakePolicy{Number: 1, Keys: keys, Private: map[string][]record.PublicKey{"/pushed": keys}}
	ra := newFake(ka, policy)
	value := make([]byte, 1800)
	for i := range many {
		_, _ = rand.Read(value)
		ra.put(value, fmt.Sprint("/pulled/", i))
	}
	a := start(t, "a", ra, Options{})
	x := rawPeer(t, kx)
	pushed := make(chan struct{}, 64)
	for _, proto := range []protocol.ID{protoSync, protoEntry, protoPolicy} {
		x.SetStreamHandler(proto, func(st network.Stream) {
			if codec.NewConn(st, nil).Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode()) == nil {
				if proto == protoEntry {
					pushed <- struct{}{}
				}
				trickle(st)
			}
		})
	}
	meet(t, x, a)
	ask := func(kind byte, payload []byte) *codec.Conn {
		st, err := x.NewStream(t.Context(), a.self.PeerID(), protoSync)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = st.Reset() })
		go trickle(st)
		f := codec.NewConn(st, nil)
		if err := f.Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode()); err != nil {
			t.Fatal(err)
		}
		if err := f.Write(kind, payload); err != nil {
			t.Fatal(err)
		}
		return f
	}
	alive := ask(codec.FramePing, make([]byte, 8))
	go func() {
		for alive.Write(codec.FramePing, make([]byte, 8)) == nil { // or it would be closed for silence
			time.Sleep(time.Second)
		}
	}()
	ask(codec.FramePull, nil)
	sent := func() int {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.sent[keys[2]]
	}
	eventually(t, func() bool { return sent() > 0 }, "x is served")

	b := start(t, "b", newFake(kb, policy), Options{Bootstrap: a.node.Addrs()})
	eventually(t, func() bool { return equal(a, b)() && b.holds("/pulled") == many }, "b has everything")
	a.publish([]byte("small"), "/pushed/small") // large values are pushed only to a member that has proved fast
	eventually(t, func() bool { return len(pushed) > 0 }, "x is pushed to")
	large := make([]byte, 60<<10)
	for i := range 200 { // three times what may wait to be pushed
		_, _ = rand.Read(large)
		a.publish(large, fmt.Sprint("/pushed/", i))
	}
	eventually(t, func() bool { return b.holds("/pushed") == 201 }, "b has what was pushed")

	if n := sent(); n > window {
		t.Errorf("%d bytes were read for x, which cannot have taken more than %d", n, window)
	}
	if a.node.sessions.of(x.ID()) == nil {
		t.Error("x is not connected any more")
	}
}
