package crdtstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/schema"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// purgeReasons returns the reasons of purgeState for some paths.
func (nd *node) purgeReasons(paths ...string) (reasons []erasure.Reason) {
	nd.t.Helper()
	var keys []record.Tag
	for _, path := range paths {
		keys = append(keys, nd.network.PathKey(path))
	}
	obstacles, err := nd.purgeState(keys)
	if err != nil {
		nd.t.Fatal(err)
	}
	for _, o := range obstacles {
		reasons = append(reasons, o.Reason)
	}
	return reasons
}

// endHistories lets all replaced versions leave the history.
func (n *testNet) endHistories(nd *node) {
	n.clock.advance(8 * 24 * time.Hour)
	nd.chunksMaintained()
}

// TestG16_PurgeContinuesAfterAStart also holds that a purge reaches rows and segments, and keeps a cursor valid.
func TestG16_PurgeContinuesAfterAStart(t *testing.T) {
	t.Parallel()
	n, dir := newTestNet(t, 1), t.TempDir()
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	a.put("/small", "marked in a row")
	a.putMany("/many", 40)
	a.put("/small", "new")
	a.put("/many/000", "new")
	n.endHistories(a)
	w := a.watch(t, "", "/small")
	w.want(EventPut, "/small", "new")
	cursor := w.want(EventSynced, "", "").Cursor
	a.put("/small", "after the cursor")
	a.stop()
	marks := []string{"marked in a row", string(manyValue("/many", 0)[:64])}
	for _, mark := range marks {
		if !inFiles(t, dir, mark) {
			t.Fatalf("the search does not find %q", mark)
		}
	}

	db, err := schema.Open(filepath.Join(dir, "store"), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	rows := disk.NewRows()
	rows.Set(schema.RewriteKey, nil)
	if err := db.Commit(rows); err != nil {
		t.Fatal(err)
	}
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}

	a = n.startOn("a", nil, dir)
	eventually(t, "the end of the purge", func() bool { return a.purgeReasons() == nil })
	for _, mark := range marks {
		if inFiles(t, dir, mark) {
			t.Errorf("%q is still on the disk", mark)
		}
	}
	a.checkMany("/many", 1, 40)
	a.watch(t, cursor, "/small").want(EventPut, "/small", "after the cursor")
	a.stop()
	if _, due := n.startOn("a", nil, dir).loop.RewriteDue(); due {
		t.Error("the next start purges again")
	}
}

// purgeWhenFree makes one purge. Like keepPurged, it tries again if a reader or a merge is in the way.
func (nd *node) purgeWhenFree() {
	nd.t.Helper()
	eventually(nd.t, "a purge of "+nd.name, func() bool {
		_, err := nd.purge(nd.t.Context())
		if err != nil && !errors.Is(err, schema.ErrBusy) {
			nd.t.Fatal(err)
		}
		return err == nil
	})
}

func TestG16_PurgeDisturbsNoCaller(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.startOn("a", nil, t.TempDir())
	a.apply(n.openPolicy())
	a.putMany("/many", 40)
	w := a.watch(t, "", "/count")
	w.want(EventSynced, "", "")

	ctx, written := t.Context(), 0
	calls := map[string]func() error{
		"write": func() error {
			written++
			_, err := a.Write(ctx, []Op{{Path: fmt.Sprintf("/count/%d", written), Value: []byte("v")}})
			return err
		},
		"backup": func() error {
			_, err := a.Backup(ctx, a.self, BackupHead{}, io.Discard, nil)
			return err
		},
		"measure": func() error {
			_, err := a.Measure(ctx)
			return err
		},
		"serve":     func() error { return a.Missing(ctx, nil, a.self, func(record.Parcel) error { return nil }) },
		"conflicts": func() error { return a.ExpireConflicts(ctx, time.Now()) },
	}
	running, stop := context.WithCancel(ctx)
	var callers sync.WaitGroup
	for name, call := range calls {
		callers.Go(func() {
			for running.Err() == nil {
				began := time.Now()
				if err := call(); err != nil {
					t.Errorf("%s: %v", name, err)
				}
				pause.For(running, 5*time.Millisecond+min(time.Since(began), time.Second)) // backups without a gap would keep every purge out
			}
		})
	}
	defer callers.Wait()
	defer stop()
	for range 3 {
		a.purgeWhenFree()
	}
	stop()
	callers.Wait()
	for i := 1; i <= written; i++ {
		w.want(EventPut, fmt.Sprintf("/count/%d", i), "v")
	}
	a.checkMany("/many", 0, 40)
}

func TestPurgeStateWaitsForADownload(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	a.putLarge("/large", largeValue(1, 2*record.ChunkSize))
	snapshot, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	item, err := snapshot.Get("/large", true)
	snapshot.Close()
	if err != nil {
		t.Fatal(err)
	}
	download := a.Content(&item)
	a.putLarge("/large", largeValue(2, 2*record.ChunkSize))
	if got := a.purgeReasons("/large"); got != nil {
		t.Errorf("while rows name all chunks: %v", got)
	}
	n.endHistories(a)
	if got := a.purgeReasons("/large"); !slices.Equal(got, []erasure.Reason{erasure.Working}) || a.purgeReasons("/other") != nil {
		t.Errorf("during the download: %v", got)
	}
	download.Close()
	eventually(t, "the end of the old chunks", func() bool { return a.purgeReasons("/large") == nil })
	if got := len(a.disk.chunks.refs()); got != 2 {
		t.Errorf("%d chunks are left", got)
	}
}

func TestPurgeStateNamesWhatIsSetAside(t *testing.T) {
	t.Parallel()
	n, dir := newTestNet(t, 1), t.TempDir()
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	a.putMany("/many", 40)
	a.stop()
	if err := os.Rename(filepath.Join(dir, "store"), filepath.Join(dir, "store.old")); err != nil {
		t.Fatal(err)
	}
	if err := os.Mkdir(filepath.Join(dir, earlierChunks+"1"), 0o700); err != nil {
		t.Fatal(err)
	}
	a = n.startOn("a", nil, dir)
	a.purgeWhenFree()
	if got := a.purgeReasons(); !slices.Equal(got, slices.Repeat([]erasure.Reason{erasure.SetAside}, 3)) {
		t.Errorf("for a store, its segment and earlier chunks: %v", got)
	}
}
