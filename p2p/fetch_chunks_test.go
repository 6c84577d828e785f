package p2p

import (
	"testing"
	"time"

	"github.com/libp2p/go-libp2p/core/network"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/p2p/internal/codec"
	"syncagent/p2p/limits"
)

func TestChunksAreFetchedOnce(t *testing.T) {
	a, b := pair(t, nil)
	lack(a, b, 5*limits.Chunks)
	b.node.WantsChanged()
	eventually(t, b.complete, "chunks come")
	a.fakeChunks.mu.Lock()
	defer a.fakeChunks.mu.Unlock()
	if a.fakeChunks.served != 5*limits.Chunks {
		t.Errorf("%d chunks were served, %d lacked", a.fakeChunks.served, 5*limits.Chunks)
	}
}

// TestFetchOfChunksGoesOn: after a connection broke, chunks that had come are not fetched again.
func TestFetchOfChunksGoesOn(t *testing.T) {
	a, b := pair(t, nil)
	lack(a, b, 8*limits.Chunks)
	b.node.WantsChanged()
	eventually(t, func() bool {
		b.fakeChunks.mu.Lock()
		defer b.fakeChunks.mu.Unlock()
		return len(b.fakeChunks.held) > limits.Chunks
	}, "some chunks come")
	a.node.Pause()
	eventually(t, func() bool { return connectedPeers(b) == 0 }, "apart")
	a.node.Resume()
	eventually(t, b.complete, "chunks come")
	a.fakeChunks.mu.Lock()
	defer a.fakeChunks.mu.Unlock()
	if again := a.fakeChunks.served - 8*limits.Chunks; again > 2*limits.Chunks {
		t.Errorf("%d chunks came twice", again)
	}
}

// TestChunkThatAPeerLacksIsAskedOfOthers: if the first peer does not have a chunk yet, the others are asked at once, and not
// only at the next look at all wants.
func TestChunkThatAPeerLacksIsAskedOfOthers(t *testing.T) {
	asked, other := &session{id: "asked", role: member, chunkSignal: pause.NewSignal()},
		&session{id: "other", role: member, chunkSignal: pause.NewSignal()}
	fe := &fetcher{replica: newFake(testKey(t), nil), sessions: tableOf(asked, other)}
	if err := fe.takeChunk(t.Context(), asked, record.ChunkWant{}, record.Answer{Status: record.NotHere}); err != nil {
		t.Fatal(err)
	}
	if len(other.chunkSignal) != 1 || len(asked.chunkSignal) != 0 {
		t.Errorf("notifications: %d of the other, %d of who lacks it", len(other.chunkSignal), len(asked.chunkSignal))
	}
}

func TestG10_WrongChunkIsRefused(t *testing.T) {
	a, b := pair(t, nil)
	a.sends = 1
	lack(a, b, 3)
	b.node.WantsChanged()
	eventually(t, func() bool { return count(t, b.node.stats.garbage) > 0 }, "b notices")
	if b.complete() {
		t.Error("b took a chunk that is not what it asked for")
	}
	f := sneak(t, b, a, protoEntry)
	if err := f.Write(codec.FrameChunkWants, []byte("nonsense")); err != nil {
		t.Fatal(err)
	}
	if _, _, err := f.Read(time.Minute); err == nil {
		t.Error("nonsense is answered")
	}
}

// TestG10_UnknownFramesAreNoAnswer: a member that answers wants with frames of unknown type is given up like a silent one. Otherwise
// chunkPeers such members would stop all fetches of chunks.
func TestG10_UnknownFramesAreNoAnswer(t *testing.T) {
	virtual(t, func(t *testing.T) {
		keys, policy := testMembers(t, 2)
		a := start(t, "a", newFake(keys[0], policy), Options{})
		x := &scripted{host: rawPeer(t, keys[1]), answer: func(*codec.Conn, byte) error { return nil }}
		startScripted(t, a, x)
		givenUp := make(chan struct{}, 1)
		x.host.SetStreamHandler(protoEntry, func(s network.Stream) {
			f := codec.NewConn(s, nil)
			err := f.Write(codec.FrameHello, (&codec.Hello{Network: testNetwork, Format: record.LastFormat}).Encode())
			for err == nil {
				time.Sleep(limits.Stall / 10)
				err = f.Write(99)
			}
			pause.Wake(givenUp)
		})
		a.fakeChunks.mu.Lock()
		a.lacks = []record.ChunkWant{{PathKey: record.Tag{1}, Version: record.Version{HLC: 1}, Chunk: record.ID{1}}}
		a.fakeChunks.mu.Unlock()
		a.node.WantsChanged()
		eventuallyIn(t, 6*limits.Stall, func() bool { return len(givenUp) > 0 }, "x is given up")
	})
}
