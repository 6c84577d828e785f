package crdtstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"testing"
	"time"

	"syncagent/crdtstore/internal/apply"
	"syncagent/internal/record"
)

// unverifiable are rows with damage that no read reports.
type unverifiable struct{ *memKV }

func (unverifiable) Verify(context.Context) error { return ErrCorrupt }

// TestG1_NothingIsVouchedForByDamagedTables: a mark would make all hosts drop the writes that the damage hides.
func TestG1_NothingIsVouchedForByDamagedTables(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.policy([]string{"a"}, "a peer", "a / rw"))
	a.put("/key", "value")
	a.stop()
	o := n.options("a")
	o.kv, o.chunks = unverifiable{a.disk}, a.disk.chunks
	a = n.run("a", o)
	err := a.compactor.Renew(t.Context(), func(do func(*apply.Turn) error) error { return a.loop.RunTask(t.Context(), do) })
	if marks := a.loop.Chains.Load().Marks; !errors.Is(err, ErrCorrupt) || len(marks) > 0 {
		t.Errorf("compaction: %v, %d marks", err, len(marks))
	}
	if _, err := a.Backup(t.Context(), a.self, BackupHead{}, io.Discard, nil); !errors.Is(err, ErrCorrupt) {
		t.Errorf("backup: %v", err)
	}
}

// TestG1_BitFlipsWhileTheStoreRuns hits a block of another host. The store stops, and the next start loses nothing: without that
// block, none of the later ones could be passed on or backed up.
func TestG1_BitFlipsWhileTheStoreRuns(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	a, b := n.startOn("a", nil, dir), n.start("b", nil)
	b.apply(n.openPolicy())
	for i := range 40 {
		b.put(fmt.Sprint("/p/", i), "of b")
	}
	a.apply(n.openPolicy())
	a.pull(b)
	want, block := a.values(), b.published()[1].Block
	a.stop()

	o := n.options("a")
	o.Dir = dir
	s, err := Open(o)
	if err != nil {
		t.Fatal(err)
	}
	name := largest(t, dir+"/store/*.sst")
	table, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(name, os.O_WRONLY, 0) // in place, as the table is mapped
	if err != nil {
		t.Fatal(err)
	}
	at := bytes.Index(table, block) + len(block)/2
	_, err = f.WriteAt([]byte{table[at] ^ 1}, int64(at))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	if lacks, err := s.Unknown([]record.Digest{record.DigestOf(block)}); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the read misses %d blocks, with error %v", len(lacks), err)
	}
	if err := errors.Join(s.Run(t.Context()), s.Close()); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("the store ends with %v", err)
	}

	n.clock.advance(time.Second)
	got := n.restore("a", backupOf(t, n.startOn("a", nil, dir), "a"))
	if paths := differing(got.host.values(), want); len(paths) > 0 {
		t.Errorf("%v differ after a rebuild, a backup and a restore", paths)
	}
}
