package p2p

import (
	"bytes"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/libp2p/go-libp2p/core/peer"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/test/testkit"
	"syncagent/p2p/internal/codec"
)

func TestIdlePairIsCheap(t *testing.T) {
	virtual(t, func(t *testing.T) {
		a, b := pair(t, nil)
		a.publish([]byte("v"), "/x")
		eventually(t, func() bool { return a.node.Peers()[0].Equal && b.node.Peers()[0].Equal }, "equal")
		began := a.node.stats.received.Load() + b.node.stats.received.Load()
		time.Sleep(12 * time.Second)
		perSecond := (a.node.stats.received.Load() + b.node.stats.received.Load() - began) / 12
		t.Logf("%d bytes/s", perSecond)
		if perSecond > 100 {
			t.Errorf("idle traffic %d bytes/s, want under 100", perSecond)
		}
	})
}

// TestEqualDigestsAreAllThatIsSaid: two members with the same blocks exchange their digests, under 200 bytes, and nothing else.
func TestEqualDigestsAreAllThatIsSaid(t *testing.T) {
	ka, kx := testKey(t), testKey(t)
	policy := &fakePolicy{Number: 2, Keys: []record.PublicKey{record.KeyOf(ka), record.KeyOf(kx)}}
	ra := newFake(ka, policy)
	ra.put([]byte("v"), "/x")
	a := start(t, "a", ra, Options{})
	x := &scripted{host: rawPeer(t, kx)}
	var serial atomic.Uint64 // below a's, so that nobody asks for a policy; the next answer has another one
	pulled := make(chan struct{})
	pull := sync.OnceFunc(func() { close(pulled) })
	x.answer = func(f *codec.Conn, kind byte) error {
		note := codec.DigestNote{Serial: serial.Load(), Digest: a.BlockDigest()}
		switch kind {
		case codec.FrameDigest:
			<-pulled // a would not ask for blocks any more
			return x.say(f, codec.FrameDigest, note.Encode())
		case codec.FramePull: // an agent that connects asks at once
			pull()
			return x.say(f, codec.FrameDone, note.Encode())
		}
		return nil
	}
	startScripted(t, a, x)
	var s *session
	told := func(want uint64) func() bool {
		return func() bool {
			s = a.node.sessions.of(x.host.ID())
			if s == nil {
				return false
			}
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.hasDigest && s.serial == want && !s.lastSync.IsZero() && !s.syncing // its end has a serial, too
		}
	}
	eventually(t, func() bool {
		came, _ := x.counts()
		return told(0)() && came[codec.FramePull] > 0 && came[codec.FrameDigest] > 0
	}, "they have met")
	const rounds = 10
	x.clear()
	for i := range uint64(rounds) {
		serial.Store(1 - i%2)
		s.mu.Lock()
		s.askDigest = true // as every ten seconds
		s.mu.Unlock()
		s.hintSignal.Notify()
		eventually(t, told(serial.Load()), "round %d", i)
	}
	if due, _, _ := a.node.syncer.nextSync(time.Now().Add(time.Hour)); due != nil {
		t.Error("a sync is due")
	}
	came, bytes := x.counts()
	digests := came[codec.FrameDigest] // on a slow machine more: a has rounds of its own
	delete(came, codec.FrameDigest)
	delete(came, codec.FrameShown)
	delete(came, codec.FrameFew)
	if len(came) > 0 || digests < rounds || bytes > digests*200 {
		t.Errorf("%d bytes in %d rounds, other frames %v", bytes, digests, came)
	}
}

// TestG11_SlowMemberHoldsUpNobody: a new host has begun to sync with a member behind a slow line. What another one has comes
// before the slow one is done, and in the end all of it is there.
func TestG11_SlowMemberHoldsUpNobody(t *testing.T) {
	testkit.Slow(t)
	virtual(t, func(t *testing.T) {
		keys := []ed25519.PrivateKey{testKey(t), testKey(t), testKey(t)}
		policy := &fakePolicy{Number: 1}
		for _, k := range keys {
			policy.Keys = append(policy.Keys, record.KeyOf(k))
		}
		slow, fast := newFake(keys[0], policy), newFake(keys[1], policy)
		slow.line = syncSlice / 5
		const blocks = 20
		value := bytes.Repeat([]byte("v"), 1500)
		for i := range blocks {
			var paths []string // a frame for each block
			for j := range 170 {
				paths = append(paths, fmt.Sprintf("/slow/%d/%d", i, j))
			}
			slow.put(value, paths...)
		}
		fast.put([]byte("v"), "/fast")
		s := start(t, "slow", slow, Options{})
		late := start(t, "late", newFake(keys[2], policy), Options{Bootstrap: s.node.Addrs()})
		from := func(origin *fakeReplica) (n int) {
			late.mu.Lock()
			defer late.mu.Unlock()
			for c, held := range late.chains {
				if c.origin == origin.self {
					n += len(held)
				}
			}
			return n
		}
		eventually(t, func() bool { return from(slow) > 0 }, "the sync with the slow one has begun")
		start(t, "fast", fast, Options{Bootstrap: late.node.Addrs()})
		eventually(t, func() bool { return from(fast) > 0 }, "the block of the fast one")
		if n := from(slow); n == blocks {
			t.Errorf("the fast one had to wait for all %d blocks of the slow one", n)
		}
		eventually(t, func() bool { return from(slow) == blocks }, "all blocks of the slow one")
	})
}

// TestWriteCostsTheSameInALargeNetwork: however many members there are, a change is hinted to some of them.
func TestWriteCostsTheSameInALargeNetwork(t *testing.T) {
	sy := &syncer{sessions: tableOf()}
	for i := range 300 {
		sy.sessions.add(&session{id: peer.ID(rune(i)), role: member, hintSignal: pause.NewSignal()})
	}
	sy.hintSome()
	notified := 0
	for _, s := range sy.sessions.all() {
		notified += len(s.hintSignal)
	}
	if notified != hintPeers {
		t.Errorf("%d members get a hint", notified)
	}
}

// TestDigestOfAMomentAgoNeedsNoSync: while writes go on, a peer is always a little behind. That counts from the next block on,
// however long the digest was ours, and only for a while.
func TestDigestOfAMomentAgoNeedsNoSync(t *testing.T) {
	r := newFake(testKey(t), nil)
	sy := &syncer{replica: r, past: newPastDigests()}
	synctest.Test(t, func(t *testing.T) {
		sy.noteBlocks()
		before := r.BlockDigest()
		time.Sleep(time.Hour)
		r.put([]byte("v"), "/x")
		sy.noteBlocks()
		if !sy.holdsAllOf(before) || sy.holdsAllOf([32]byte{1}) {
			t.Error("the digest before the last block needs a sync, or an unknown one does not")
		}
		time.Sleep(pastDigestTTL)
		if sy.holdsAllOf(before) || !sy.holdsAllOf(r.BlockDigest()) {
			t.Error("a peer that stays behind needs no sync, or an equal one does")
		}
	})
}

func TestSlowSyncThatBringsNothingRestsOnlyInALargeNetwork(t *testing.T) {
	const took = 2 * time.Second
	for name, c := range map[string]struct {
		partial bool
		blocks  int
		err     error
		want    time.Duration
	}{
		"in vain":          {partial: true, want: vainRest * took},
		"a small network":  {},
		"it brings blocks": {partial: true, blocks: 1},
		"it ends in a cut": {partial: true, err: errSliceOver},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := newFake(testKey(t), nil)
			sy := &syncer{replica: r, isPartial: func() bool { return c.partial }, stats: newCounters(), log: slog.New(slog.DiscardHandler)}
			outcome := synced{began: uptime(), blocks: c.blocks}
			time.Sleep(took)
			sy.noteSync(newSession(record.PublicKey{1}, member), outcome, c.err)
			if rest := sy.restLeft(); rest != c.want {
				t.Errorf("%s: the next sync rests for %s", name, rest)
			}
		})
	}
}

func TestSyncYieldsLaterToAPeerWithTheSameBlocks(t *testing.T) {
	busy := &session{id: "busy", role: member, hasDigest: true, digest: [32]byte{1}, syncing: true}
	other := &session{id: "other", role: member, hasDigest: true, digest: [32]byte{1}}
	other.requestSync(true)
	sy := &syncer{replica: newFake(testKey(t), nil), sessions: tableOf(busy, other), past: newPastDigests()}
	if sy.shouldYield(busy, syncSlice) || !sy.shouldYield(busy, sameSlice) {
		t.Error("a peer with the same blocks does not wait for sameSlice")
	}
	other.digest[0]++
	if !sy.shouldYield(busy, syncSlice) {
		t.Error("a peer with other blocks waits")
	}
}

func TestGapsDoNotKeepAFailedSyncFromItsRetry(t *testing.T) {
	for failures, want := range []int{1, 0} {
		s := syncState{gaps: []record.Digest{{1}}, syncRetry: retry{failures: failures}}
		if got := s.takeGaps(); len(got) != want || s.gaps != nil {
			t.Errorf("after %d failures it asks for %d blocks, and keeps %d", failures, len(got), len(s.gaps))
		}
	}
}
