package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/crdtstore/internal/missing"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
)

// twoWithALargeValue returns two hosts that both hold a value of so many chunks at /p/x.
func twoWithALargeValue(t *testing.T, chunks int) (n *testNet, a, b *node, value string) {
	t.Helper()
	n, a, b, _ = three(t, 1)
	value = largeValue(7, chunks*record.ChunkSize)
	a.putLarge("/p/x", value)
	meet(a, b)
	b.fetchChunks(a)
	return n, a, b, value
}

// verified reads all files, after which so many values must lack a chunk.
func (nd *node) verified(lacking int) {
	nd.t.Helper()
	err := nd.verifyFiles(context.Background())
	nd.chunksMaintained()
	if got := nd.Stats().Missing; got != lacking || err != nil {
		nd.t.Errorf("%s: %d values lack a chunk, want %d: %v", nd.name, got, lacking, err)
	}
}

// TestVerifyFindsDamagedChunks holds that a chunk which rots unread is found and fetched again, and that a value which
// no agent has any more raises an alarm until it is written again.
func TestVerifyFindsDamagedChunks(t *testing.T) {
	t.Parallel()
	n, a, b, value := twoWithALargeValue(t, 3)
	b.verified(0)
	if b.alarmed("corrupt") || b.alarmed("value-lost") {
		t.Error("alarms, and nothing is wrong")
	}
	ref := b.disk.chunks.refs()[1]
	b.disk.chunks.files[ref][7] ^= 1
	b.verified(1)
	if !b.alarmed("corrupt") || b.alarmed("value-lost") {
		t.Errorf("alarms of one damaged chunk: %v", b.alarms)
	}
	if got := b.fetchChunks(a); got != 1 || b.get("/p/x") != value {
		t.Errorf("%d chunks were fetched again", got)
	}
	b.verified(0)
	// Now both lose it.
	good := bytes.Clone(a.disk.chunks.files[ref])
	a.disk.chunks.files[ref][7] ^= 1
	b.disk.chunks.files[ref][7] ^= 1
	a.verified(1)
	b.verified(1)
	if got := b.fetchChunks(a); got != 0 {
		t.Errorf("%d chunks were fetched from who lost them, too", got)
	}
	if b.alarmed("value-lost") {
		t.Error("an alarm before others had the time to send the chunk")
	}
	n.clock.advance(5 * time.Minute)
	b.chunksMaintained()
	if !b.alarmed("value-lost") {
		t.Error("nobody has it, and there is no alarm")
	}
	b.stop()
	b = n.start("b", b.disk)
	if !b.alarmed("value-lost") {
		t.Error("no alarm after a restart")
	}
	a.disk.chunks.files[ref] = good
	b.fetchChunks(a)
	if b.alarmed("value-lost") || b.get("/p/x") != value {
		t.Error("a gave it back, and the alarm stays, or the value is not read")
	}
	a.verified(0)
	if a.alarmed("value-lost") {
		t.Error("the file was put back, and the alarm stays")
	}
	a.disk.chunks.files[ref][7] ^= 1
	b.disk.chunks.files[ref][7] ^= 1
	a.verified(1)
	b.verified(1)
	n.clock.advance(5 * time.Minute)
	b.chunksMaintained()
	if !b.alarmed("value-lost") {
		t.Error("it was lost again, and there is no alarm")
	}
	a.putLarge("/p/x", value)
	meet(a, b)
	b.fetchChunks(a)
	b.verified(0)
	if b.alarmed("value-lost") || b.get("/p/x") != value {
		t.Error("after a new put the alarm stays, or the value cannot be read")
	}
}

// TestLostChunkIsFetchedAgain holds that a damaged chunk gives an error and an alarm, never wrong bytes nor an older
// version, and that it comes back from a peer.
func TestLostChunkIsFetchedAgain(t *testing.T) {
	t.Parallel()
	for _, harm := range []string{"flip", "remove", "remove before a start"} {
		n, a, b, _ := three(t, 1)
		a.put("/p/x", "older")
		value := largeValue(7, 3*record.ChunkSize)
		a.putLarge("/p/x", value)
		meet(a, b)
		b.fetchChunks(a)
		ref := b.disk.chunks.refs()[1]
		if harm == "flip" {
			b.disk.chunks.files[ref][7] ^= 1
		} else {
			delete(b.disk.chunks.files, ref)
		}
		if harm == "remove before a start" {
			b.stop()
			b = n.start("b", b.disk.powerCut(1<<30))
		}
		s, err := b.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		item, err := s.Get("/p/x", true)
		s.Close()
		if err != nil || item.Size != int64(len(value)) {
			t.Fatalf("%s: %+v, %v", harm, item, err)
		}
		if got, err := b.content(&item); !errors.Is(err, ErrCorrupt) || !strings.HasPrefix(value, got) {
			t.Errorf("%s: read gives %d bytes and %v", harm, len(got), err)
		}
		if !b.alarmed("corrupt") {
			t.Errorf("%s: no alarm", harm)
		}
		b.loop.Wants.LookAgain(missing.Look{Path: ref.Path, Version: item.Version}) // noted when the value was complete, and late
		b.chunksMaintained()
		if got := b.fetchChunks(a); got != 1 || b.get("/p/x") != value {
			t.Errorf("%s: %d chunks were fetched again", harm, got)
		}
		if b.Stats().Missing != 0 {
			t.Errorf("%s: %d entries are still wanted", harm, b.Stats().Missing)
		}
		a.stop()
		b.stop()
	}
}

// TestOneFailedReadFindsAllLostChunks holds that a value whose files were all removed or damaged does not heal chunk by chunk.
func TestOneFailedReadFindsAllLostChunks(t *testing.T) {
	t.Parallel()
	for name, removed := range map[string]int{"all removed": 5, "all damaged": 0, "some of each": 3} {
		t.Run(name, func(t *testing.T) {
			_, a, b, value := twoWithALargeValue(t, 5)
			s, err := b.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			item, err := s.Get("/p/x", true)
			s.Close()
			for i, ref := range b.disk.chunks.refs() {
				b.disk.chunks.files[ref][7] ^= 1
				if i < removed {
					err = errors.Join(err, b.disk.chunks.Remove(ref))
				}
			}
			if _, read := b.content(&item); err != nil || !errors.Is(read, ErrCorrupt) {
				t.Fatalf("the read gives %v; %v", read, err)
			}
			if got := b.fetchChunks(a); got != 5 || b.get("/p/x") != value {
				t.Errorf("%d of 5 chunks were fetched again", got)
			}
		})
	}
}

// TestNewVersionDoesNotRelyOnLostChunks holds that chunks which two versions share are looked for before the new one is shown.
func TestNewVersionDoesNotRelyOnLostChunks(t *testing.T) {
	t.Parallel()
	_, a, b, value := twoWithALargeValue(t, 2)
	if err := b.disk.chunks.Remove(b.disk.chunks.refs()[0]); err != nil {
		t.Fatal(err)
	}
	a.putLarge("/p/x", value+"more")
	meet(a, b)
	if got := b.fetchChunks(a); got != 2 || b.get("/p/x") != value+"more" {
		t.Errorf("%d chunks were fetched, want the new one and the lost one", got)
	}
}

// TestRebuildRemovesNoChunks holds that chunks stay while a damaged store is set aside: rows that could not be saved may need them.
func TestRebuildRemovesNoChunks(t *testing.T) {
	t.Parallel()
	n, dir := newTestNet(t, 1), t.TempDir()
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	a.putLarge("/p/x", largeValue(1, 2*record.ChunkSize))
	a.put("/p/x", "replaced")
	a.stop()
	if err := os.WriteFile(filepath.Join(dir, "store", schema.DamagedFile), []byte("a test"), 0o600); err != nil {
		t.Fatal(err)
	}
	n.clock.advance(view.Horizon + time.Hour) // so the rebuild takes the large value and drops it
	a = n.startOn("a", nil, dir)
	a.chunksMaintained()
	if got := chunkFiles(t, dir); got != 2 || a.get("/p/x") != "replaced" {
		t.Errorf("%d of 2 chunks are left, and a shows %.20q", got, a.get("/p/x"))
	}
}
