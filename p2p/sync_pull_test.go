package p2p

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/p2p/protocol/identify"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/internal/flow"
	"syncagent/p2p/limits"
)

func TestConvergeBySync(t *testing.T) {
	a, b := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(a), record.KeyOf(b)}}
	ra, rb := newFake(a, policy), newFake(b, policy)
	for i := range 100 {
		ra.put([]byte("a"), fmt.Sprintf("/a/%d", i))
		rb.put([]byte("b"), fmt.Sprintf("/b/%d", i))
	}
	ha := start(t, "a", ra, Options{})
	hb := start(t, "b", rb, Options{Bootstrap: ha.node.Addrs()})
	eventually(t, equal(ha, hb), "equal digests")
	if got := ra.holds("/b"); got != 100 {
		t.Errorf("a holds %d entries of b, want 100", got)
	}
	if ra.blockCount() != 201 || rb.blockCount() != 201 {
		t.Errorf("%d and %d blocks, want 201", ra.blockCount(), rb.blockCount())
	}
	eventually(t, func() bool {
		p := ha.node.Peers()
		return len(p) == 1 && p[0].Equal && p[0].Name == "b" && p[0].Version == "test" && p[0].Serial == 1 && p[0].Lag == 0
	}, "status says equal")
}

func TestCatchUpOfManyBlocks(t *testing.T) {
	a, b := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(a), record.KeyOf(b)}}
	ra, rb := newFake(a, policy), newFake(b, policy)
	ra.mu.Lock()
	const n = 3000
	for i := range n {
		ra.putLocked([]byte("value of a hundred bytes or so"), fmt.Sprintf("/a/%d", i))
	}
	ra.mu.Unlock()
	ha := start(t, "a", ra, Options{})
	hb := start(t, "b", rb, Options{Bootstrap: ha.node.Addrs()})
	eventually(t, equal(ha, hb), "%d blocks caught up", n)
	if got := rb.holds("/"); got != n {
		t.Errorf("b holds %d entries, want %d", got, n)
	}
}

func TestForkIsFoundByHeads(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	ra, rb := newFake(ka, policy), newFake(kb, policy)
	// Two blocks have the same origin, incarnation and sequence number. Each agent holds one of them.
	other := newFake(ka, policy)
	fork := other.put([]byte("other"), "/x")
	ra.put([]byte("one"), "/x")
	var got record.Ingested
	block, err := record.ParseBlock(fork.Block)
	if err != nil {
		t.Fatal(err)
	}
	rb.take(block, &got)
	a := start(t, "a", ra, Options{})
	b := start(t, "b", rb, Options{Bootstrap: a.node.Addrs()})
	eventually(t, equal(a, b), "both hold both")
	if a.blockCount() != 3 || b.blockCount() != 3 {
		t.Errorf("%d and %d blocks, want 3", a.blockCount(), b.blockCount())
	}
}

func TestGapInGossipIsAskedFor(t *testing.T) {
	a, b := pair(t, nil)
	for i := range 100 {
		o := a.put([]byte("v"), fmt.Sprintf("/lost/%d", i))
		if i == 99 {
			a.node.Publish(o) // the 99 before were lost on the way
		}
	}
	eventually(t, equal(a, b), "the gap is closed")
}

// TestLongGapIsClosedFromBelow: if a long gap was fetched from the top, each block would be parked, and those that do not fit
// would be dropped again and again.
func TestLongGapIsClosedFromBelow(t *testing.T) {
	a, b := pair(t, nil)
	var last record.Outgoing
	for i := range 1000 {
		last = a.put([]byte("v"), fmt.Sprintf("/lost/%d", i))
	}
	a.node.Publish(last)
	eventually(t, equal(a, b), "the gap is closed")
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.asked > gapRounds {
		t.Errorf("a was asked %d times for what lies below", a.asked)
	}
}

func TestStalledPeerIsPassedBy(t *testing.T) {
	virtual(t, func(t *testing.T) {
		ka, kb, kc := testKey(t), testKey(t), testKey(t)
		policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kc)}}
		ra := newFake(ka, policy)
		for i := range 100 {
			ra.put([]byte("v"), fmt.Sprintf("/x/%d", i))
		}
		b := start(t, "b", newFake(kb, policy), Options{})
		// c says that it has other blocks, and never answers a pull.
		c := rawPeer(t, kc)
		pulled := make(chan struct{}, 16)
		c.SetStreamHandler(protoSync, func(s network.Stream) {
			f := codec.NewConn(s, nil)
			err := errors.Join(f.Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode()), f.Write(codec.FrameDigest, codec.DigestNote{Digest: [32]byte{1}}.Encode()))
			for err == nil {
				var kind byte
				kind, _, err = f.Read(time.Minute)
				if kind == codec.FramePull {
					pulled <- struct{}{}
				}
			}
		})
		meet(t, c, b)
		<-pulled
		a := start(t, "a", ra, Options{Bootstrap: b.node.Addrs()})
		eventuallyIn(t, 30*time.Second, equal(a, b), "b gets the blocks from a")
	})
}

func TestSlowReplicaHoldsTheSenderBack(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	ra, rb := newFake(ka, policy), newFake(kb, policy)
	value := make([]byte, 1900)
	for i := range 3000 {
		if _, err := rand.Read(value); err != nil {
			t.Fatal(err)
		}
		ra.put(value, fmt.Sprintf("/x/%d", i))
	}
	rb.slow = 100 * time.Millisecond
	a := start(t, "a", ra, Options{})
	b := start(t, "b", rb, Options{Bootstrap: a.node.Addrs()})
	eventually(t, equal(a, b), "all arrives")
}

// TestRefusedAnswerEnds: a host whose disk is full breaks off each sync. Its peer must learn that nobody reads on: otherwise it
// waits for a timeout with each answer that was given up, and later requests wait behind them.
func TestRefusedAnswerEnds(t *testing.T) {
	kb, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(kb), record.KeyOf(kx)}}
	o := newFake(kx, policy).put(make([]byte, 1000), "/x")
	parcel := record.Parcel{Block: o.Block, Entries: [][]byte{o.Entries[0].Bytes}}
	rb := newFake(kb, policy)
	rb.refused = make(chan struct{}, 1000)
	b := start(t, "b", rb, Options{Listen: []string{"/ip4/127.0.0.1/tcp/0"}}) // QUIC tells the sender when a reader is gone
	x := &scripted{host: rawPeer(t, kx)}
	ended := make(chan error, 1)
	x.answer = func(f *codec.Conn, kind byte) (err error) {
		switch kind {
		case codec.FrameDigest:
			return x.say(f, codec.FrameDigest, codec.DigestNote{Digest: [32]byte{1}}.Encode())
		case codec.FramePull:
			for err == nil {
				err = f.Write(codec.FrameParcels, codec.Compress(codec.AppendParcel(nil, parcel)))
			}
			select {
			case ended <- err:
			default:
			}
		}
		return err
	}
	startScripted(t, b, x)
	if err := <-ended; !errors.Is(err, network.ErrReset) {
		t.Errorf("the answer that b gave up ends with %v", err)
	}
}

// TestInterruptedSyncGoesOnWhereItWas: what came before a sync broke off is kept, and the next peer is asked only for the rest.
func TestInterruptedSyncGoesOnWhereItWas(t *testing.T) {
	const all, half = 100, 50
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}}
	ra := newFake(ka, policy)
	var blocks []record.Parcel
	value := make([]byte, 100)
	for i := range all {
		o := ra.put(value, fmt.Sprintf("/x/%d", i))
		blocks = append(blocks, record.Parcel{Block: o.Block, Entries: [][]byte{o.Entries[0].Bytes}})
	}
	b := start(t, "b", newFake(kb, policy), Options{})
	x := &scripted{host: rawPeer(t, kx)}
	x.answer = func(f *codec.Conn, kind byte) error {
		switch kind {
		case codec.FrameDigest:
			return x.say(f, codec.FrameDigest, codec.DigestNote{Digest: [32]byte{1}}.Encode())
		case codec.FramePull: // and no end of it
			w := codec.ParcelWriter{Send: sendTo(f)}
			for _, p := range blocks[:half] {
				if err := w.Add(p); err != nil {
					return err
				}
			}
			return w.Flush()
		}
		return nil
	}
	startScripted(t, b, x)
	eventually(t, func() bool { return b.holds("/x") == half }, "b stores what came, though the answer has no end")
	if err := x.host.Close(); err != nil {
		t.Fatal(err)
	}
	a := start(t, "a", ra, Options{Bootstrap: b.node.Addrs()})
	eventually(t, func() bool { return equal(a, b)() && b.holds("/x") == all }, "b gets the rest from a")
	a.mu.Lock()
	defer a.mu.Unlock()
	if rest := (all - half) * (len(value) + 100); a.sent[b.self] > rest {
		t.Errorf("%d bytes of entries were sent, the rest has %d", a.sent[b.self], rest)
	}
}

// TestPeerThatSendsNothingNewIsGivenUp: a peer that sends blocks without end, and none that is new, does not hold up others.
func TestPeerThatSendsNothingNewIsGivenUp(t *testing.T) {
	sy, r := new(syncer), synced{lastNew: uptime()}
	old := delivery{stored: nothingNew}
	if err := sy.noteStored(t.Context(), &session{}, old, &r); err != nil {
		t.Fatal(err)
	}
	r.lastNew -= limits.Fruitless
	if err := sy.noteStored(t.Context(), &session{}, old, &r); err == nil {
		t.Error("it is listened to for ever")
	}
}

func nothingNew(context.Context) (record.Ingested, error) { return record.Ingested{}, nil }

func TestG10_RepeatedEntriesKeepASyncOpenOnlyUntilABlockIsDue(t *testing.T) {
	sy, r := new(syncer), synced{}
	for n := 1; n <= maxLoose+1; n++ {
		r.lastNew = uptime() - 2*limits.Fruitless
		err := sy.noteStored(t.Context(), &session{}, delivery{nothingNew, 1}, &r)
		if (err != nil) != (n > maxLoose) {
			t.Fatalf("entry %d: %v", n, err)
		}
	}
}

// TestG10_BogusHeads: a hostile member names heads that do not exist. It is asked for them a limited number of times, and syncs with
// others go on.
func TestG10_BogusHeads(t *testing.T) {
	ka, kb, kx := testKey(t), testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb), record.KeyOf(kx)}}
	b := start(t, "b", newFake(kb, policy), Options{})
	x := &scripted{host: rawPeer(t, kx)}
	bogus := make([]record.Digest, codec.MaxDigests)
	for i := range bogus {
		bogus[i] = record.Digest{1, byte(i), byte(i >> 8)}
	}
	note := codec.DigestNote{Digest: [32]byte{1}}.Encode()
	x.answer = func(f *codec.Conn, kind byte) (err error) {
		switch kind {
		case codec.FrameDigest:
			return x.say(f, codec.FrameDigest, note)
		case codec.FrameHeads:
			err = x.say(f, codec.FrameHeads, codec.EncodeDigests(bogus))
			if err == nil {
				err = x.say(f, codec.FrameDone, append(slices.Clone(note), 0, 0, 0, 0))
			}
		case codec.FramePull, codec.FrameAsk:
			err = x.say(f, codec.FrameDone, note)
		}
		return err
	}
	startScripted(t, b, x)
	eventually(t, func() bool { came, _ := x.counts(); return came[codec.FrameAsk] > 0 }, "b asks for them")
	ra := newFake(ka, policy)
	for i := range 100 {
		ra.put([]byte("v"), fmt.Sprintf("/x/%d", i))
	}
	a := start(t, "a", ra, Options{Bootstrap: b.node.Addrs()})
	eventually(t, equal(a, b), "b syncs with a")
	if came, _ := x.counts(); came[codec.FrameAsk] > came[codec.FrameHeads] {
		t.Errorf("x was asked %d times for what it named %d times", came[codec.FrameAsk], came[codec.FrameHeads])
	}
}

// TestSyncBeginsWithTheConnection: a round trip is half of what a small catch-up takes. So the first sync waits neither for the
// peer's list of protocols nor for its digest.
func TestSyncBeginsWithTheConnection(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	a := start(t, "a", newFake(ka, &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}), Options{})
	x := rawPeer(t, kx)
	var asked, gaveUp atomic.Bool
	x.SetStreamHandler(identify.ID, func(s network.Stream) { // says nothing
		_, _ = io.Copy(io.Discard, s)
		gaveUp.Store(!asked.Load())
	})
	for _, proto := range []protocol.ID{protoSync, protoEntry, protoPolicy} {
		x.SetStreamHandler(proto, func(s network.Stream) {
			f := codec.NewConn(s, nil)
			for {
				kind, _, err := f.Read(time.Minute)
				if err != nil {
					return
				}
				if kind == codec.FramePull {
					asked.Store(true)
				}
			}
		})
	}
	meet(t, x, a)
	eventually(t, asked.Load, "x is asked for blocks, though it has not said a word")
	if gaveUp.Load() {
		t.Error("a waited until it gave up to learn which protocols x has")
	}
}

// TestBlocksAreCheckedWhileOthersAreTaken: while the replica commits some blocks, the signatures of the next ones are checked.
func TestBlocksAreCheckedWhileOthersAreTaken(t *testing.T) {
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	ra, rb := newFake(ka, policy), newFake(kb, policy)
	for i := range 200 {
		ra.put(make([]byte, 1000), fmt.Sprint("/a/", i))
	}
	second, checks := make(chan struct{}), 0
	rb.checked = func() {
		checks++
		if checks == 2 {
			close(second)
		}
	}
	var first sync.Once
	rb.taking = func() {
		first.Do(func() {
			select {
			case <-second:
			case <-time.After(time.Minute):
				t.Error("nothing is checked before the first blocks are taken")
			}
		})
	}
	a := start(t, "a", ra, Options{})
	b := start(t, "b", rb, Options{Bootstrap: a.node.Addrs()})
	eventually(t, equal(a, b), "b has all of it")
}

func TestMissingBlocksOfASyncAreBounded(t *testing.T) {
	sy, r := new(syncer), synced{lastNew: uptime()}
	endless := func(context.Context) (record.Ingested, error) { // blocks that name ever others
		return record.Ingested{Missing: make([]record.Digest, codec.MaxDigests-1)}, nil
	}
	for range 10 {
		if err := sy.noteStored(t.Context(), &session{}, delivery{stored: endless}, &r); err != nil {
			t.Fatal(err)
		}
	}
	if len(r.missing) > codec.MaxDigests {
		t.Errorf("%d digests are kept, %d are asked for", len(r.missing), codec.MaxDigests)
	}
}

// TestPutOffBlocksComeLater: while the replica leaves out blocks of a peer, syncs with that peer fail and are retried, and the
// difference raises no alarm.
func TestPutOffBlocksComeLater(t *testing.T) {
	alarms := make(chan string, 100)
	ka, kb := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 1, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kb)}}
	ra, rb := newFake(ka, policy), newFake(kb, policy)
	ra.put([]byte("v"), "/x")
	rb.putOff = 2
	a := start(t, "a", ra, Options{})
	b := start(t, "b", rb, Options{Bootstrap: a.node.Addrs(), Alarm: func(code, _ string) { alarms <- code }})
	eventually(t, func() bool {
		if s := b.node.sessions.of(a.self.PeerID()); s != nil { // not to wait for the back-off
			s.mu.Lock()
			s.syncRetry.after = time.Time{}
			s.mu.Unlock()
			b.node.syncer.lookAgain()
		}
		return equal(a, b)()
	}, "it comes in the end")
	if n := limited(t, b.node, "origins"); n != 2 {
		t.Errorf("%d blocks were put off, want 2", n)
	}
	if len(alarms) > 0 {
		t.Errorf("alarm %s", <-alarms)
	}
}

// TestHeadsComeOnce: a peer that sent them again and again would keep a sync from ending.
func TestHeadsComeOnce(t *testing.T) {
	for _, heads := range [][]byte{nil, make([]byte, 32)} {
		var b bytes.Buffer
		f := codec.NewConn(pipe{&b, &b}, nil)
		err := errors.Join(f.Write(codec.FrameHeads, heads), f.Write(codec.FrameHeads, heads), f.Write(codec.FrameDone, codec.DigestNote{}.Encode()))
		if err != nil {
			t.Fatal(err)
		}
		if err := new(syncer).readAnswer(t.Context(), &session{}, f, &synced{transfer: new(flow.Lane).Begin(new(flow.Line), func() {})}, nil); !errors.Is(err, codec.ErrInvalid) {
			t.Errorf("after heads of %d bytes twice: %v", len(heads), err)
		}
	}
}
