package crdtstore

import (
	"context"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"syncagent/crdtstore/chunks"
	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// slowKV lets a test do something while a commit is under way.
type slowKV struct {
	*memKV
	during func()
}

func (s *slowKV) Commit(r *disk.Rows) error {
	s.during()
	return s.memKV.Commit(r)
}

// TestChunksThatArriveDuringTheCommitStay holds that a chunk is counted before anybody can know that it is wanted.
func TestChunksThatArriveDuringTheCommitStay(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a, o, disk := n.start("a", nil), n.options("b"), newMemKV()
	a.apply(n.openPolicy())
	value := largeValue(1, 3*record.ChunkSize)
	a.putLarge("/p/x", value)
	var b *node
	var started atomic.Bool
	came := 0
	o.chunks, o.kv = disk.chunks, &slowKV{disk, func() {
		if !started.Load() || b.loop.Wants.Len() == 0 || came > 0 {
			return
		}
		if err := b.sweep(); err != nil {
			t.Error(err)
		}
		for _, w := range b.ChunkWants(a.self, 16) {
			if err := b.TakeChunk(context.Background(), a.self, w, a.ServeChunk(b.self, w)); err != nil {
				t.Error(err)
			}
			came++
		}
		if err := b.sweep(); err != nil {
			t.Error(err)
		}
	}}
	b = n.run("b", o)
	started.Store(true)
	b.pull(a)
	b.chunksMaintained()
	if came != 3 {
		t.Fatalf("%d chunks came before the commit had ended, want 3", came)
	}
	if got := b.get("/p/x"); got != value {
		t.Errorf("b shows %.20q", got)
	}
}

// TestChunkIsRemovedOnceItsLastUserIsDurablyGone holds that a sweep leaves alone what was used and dropped while it waited
// for the disk: a power cut could bring that user back.
func TestChunkIsRemovedOnceItsLastUserIsDurablyGone(t *testing.T) {
	t.Parallel()
	files := newMemChunks()
	c, err := chunks.Open(files)
	if err != nil {
		t.Fatal(err)
	}
	ref := []chunks.Ref{{ID: record.ChunkID([]byte("x"))}}
	if err := files.Put(ref[0], []byte("x")); err != nil {
		t.Fatal(err)
	}
	c.Pin(ref)
	c.Unpin(ref)
	for i, want := range []int{1, 0} {
		err := c.Sweep(func() error {
			if i == 0 {
				c.Pin(ref)
				c.Unpin(ref)
			}
			return nil
		}, newMemKV().Views)
		if got := len(files.refs()); err != nil || got != want {
			t.Errorf("sweep %d leaves %d chunks, want %d: %v", i+1, got, want, err)
		}
	}
}

// TestAskedForAChunkThatIsOnItsWay holds that who is asked for what it is fetching itself says so without an alarm, and
// that a chunk which came and rots before the others are here is one, and is fetched again.
func TestAskedForAChunkThatIsOnItsWay(t *testing.T) {
	t.Parallel()
	_, a, b, c := three(t, 1)
	value := largeValue(1, 3*record.ChunkSize)
	a.putLarge("/p/x", value)
	meet(a, b, c)
	b.chunksMaintained()
	c.chunksMaintained()
	wants := c.ChunkWants(b.self, 16)
	for _, w := range wants {
		if got := b.ServeChunk(c.self, w); got.Status != record.NotHere {
			t.Errorf("b answers with status %d", got.Status)
		}
	}
	if len(wants) != 3 || b.alarmed("corrupt") {
		t.Fatalf("%d chunks were asked for; alarm: %q", len(wants), b.alarmText("corrupt"))
	}
	for _, w := range b.ChunkWants(a.self, 2) {
		if err := b.TakeChunk(context.Background(), a.self, w, a.ServeChunk(b.self, w)); err != nil {
			t.Fatal(err)
		}
	}
	b.disk.chunks.files[b.disk.chunks.refs()[0]][7] ^= 1
	here := 0
	for _, w := range wants {
		if b.ServeChunk(c.self, w).Status == record.Here {
			here++
		}
	}
	if here != 1 || !b.alarmed("corrupt") {
		t.Errorf("b has %d whole chunks, want 1; alarm: %q", here, b.alarmText("corrupt"))
	}
	if got := b.fetchChunks(a); got != 2 || b.get("/p/x") != value {
		t.Errorf("%d chunks were fetched, want the last and the damaged one", got)
	}
}

// TestUploadBringsWhatAFetchLacks holds that a value becomes complete by chunks that a client of this host brought, though
// no peer is there to be asked.
func TestUploadBringsWhatAFetchLacks(t *testing.T) {
	t.Parallel()
	_, a, b, _ := three(t, 1)
	value := largeValue(1, 3*record.ChunkSize)
	a.putLarge("/p/x", value)
	b.pull(a)
	b.chunksMaintained()
	b.upload("/p/x", value).Close()
	b.chunksMaintained()
	if got := b.get("/p/x"); got != value {
		t.Errorf("b shows %.20q", got)
	}
}

// TestUploadOfAChunkThatIsJustDropped holds that an upload keeps what it found here.
func TestUploadOfAChunkThatIsJustDropped(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	value := largeValue(4, 2*record.ChunkSize)
	a.putLarge("/p/x", value)
	u := a.upload("/p/x", value)
	if _, err := a.Write(context.Background(), []Op{{Path: "/p/x", Delete: true}}); err != nil {
		t.Fatal(err)
	}
	n.clock.advance(8 * 24 * time.Hour)
	a.put("/p/x", "something")
	a.chunksMaintained()
	a.chunksMaintained()
	if _, err := a.Write(context.Background(), []Op{{Path: "/p/x", Upload: u}}); err != nil {
		t.Fatal(err)
	}
	u.Close()
	a.chunksMaintained()
	if a.get("/p/x") != value {
		t.Error("the value is not what it was")
	}
	a.stop()
	a = n.start("a", a.disk.powerCut(1<<30))
	if a.get("/p/x") != value {
		t.Error("the value is not what it was after a restart")
	}
}

// TestOldValueOnItsWayIsNotLost holds that a host which meets a write older than the horizon waits for its chunks as long
// as some come or nobody was asked, and raises an alarm only then.
func TestOldValueOnItsWayIsNotLost(t *testing.T) {
	t.Parallel()
	n, a, b, c := three(t, 1)
	value := largeValue(1, 4*record.ChunkSize)
	a.putLarge("/p/x", value, "/p/y", "small")
	n.clock.advance(view.Horizon + time.Hour)
	b.pull(a)
	b.chunksMaintained()
	waits := func(when string) {
		t.Helper()
		n.clock.advance(50 * time.Second)
		for range 2 {
			n.clock.advance(time.Minute / 2)
			b.put("/p/tick", "x")
		}
		if b.alarmed("entry-lost") || b.get("/p/y") != "-" {
			t.Fatalf("%s: b shows %q of the write, alarm %q", when, b.get("/p/y"), b.alarmText("entry-lost"))
		}
	}
	waits("nobody was asked")
	for range 2 {
		for _, w := range b.ChunkWants(c.self, 1) {
			if err := b.TakeChunk(context.Background(), c.self, w, record.Answer{}); err != nil {
				t.Fatal(err)
			}
		}
		for _, w := range b.ChunkWants(a.self, 1) {
			if err := b.TakeChunk(context.Background(), a.self, w, a.ServeChunk(b.self, w)); err != nil {
				t.Fatal(err)
			}
		}
		n.clock.advance(30 * time.Second)
		b.put("/p/tick", "x")
		if b.alarmed("entry-lost") {
			t.Fatal("chunks come, and there is an alarm")
		}
	}
	n.clock.advance(3 * time.Minute)
	b.put("/p/tick", "x")
	if b.get("/p/y") != "small" || !b.alarmed("entry-lost") {
		t.Errorf("nothing comes any more: b shows %q of the write, alarm %q", b.get("/p/y"), b.alarmText("entry-lost"))
	}
}

// TestChunksOutliveTheStore holds that a host which lost its rows, and not its chunks, gives the values back.
func TestChunksOutliveTheStore(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	a, b := n.startOn("a", nil, dir), n.start("b", nil)
	a.apply(n.openPolicy())
	value := largeValue(1, 3*record.ChunkSize)
	a.putLarge("/p/x", value)
	b.pull(a) // the chunks did not come
	a.stop()
	if err := os.RemoveAll(filepath.Join(dir, "store")); err != nil {
		t.Fatal(err)
	}
	a = n.startOn("a", nil, dir)
	a.pull(b)
	a.chunksMaintained()
	if got := a.get("/p/x"); got != value {
		t.Errorf("a shows %.20q", got)
	}
	b.fetchChunks(a)
	if b.get("/p/x") != value {
		t.Errorf("b shows %.20q", b.get("/p/x"))
	}
}
