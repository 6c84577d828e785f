package crdtstore

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"testing"
	"time"
)

// TestPast holds what the store says of deleted paths and of an earlier time.
func TestPast(t *testing.T) {
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	put := func(path, value string, ttl time.Duration) {
		op := Op{Path: path, Value: []byte(value)}
		if ttl != 0 {
			op.Expires = time.UnixMilli(n.clock.wall).Add(ttl)
		}
		if _, err := a.Write(context.Background(), []Op{op}); err != nil {
			t.Fatal(err)
		}
	}
	remove := func(path string) {
		if _, err := a.Write(context.Background(), []Op{{Path: path, Delete: true}}); err != nil {
			t.Fatal(err)
		}
	}
	put("/conf/changed", "old", 0)
	put("/conf/deleted", "kept", 0)
	put("/conf/same", "same", 0)
	put("/conf/back", "same", 0)
	put("/conf/expires", "soon gone", time.Minute)
	put("/other", "old", 0)
	n.clock.advance(time.Hour)
	then := time.UnixMilli(n.clock.wall)
	n.clock.advance(time.Minute)
	put("/conf/changed", "new", 0)
	put("/conf/added", "new", 0)
	put("/conf/back", "other", 0)
	put("/conf/back", "same", 0)
	put("/conf/expires", "again", 0)
	put("/conf/passing", "x", 0)
	put("/other", "new", 0)
	remove("/conf/deleted")
	remove("/conf/passing")

	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	collect := func(to *[]string) func(Item) error {
		return func(i Item) error {
			*to = append(*to, fmt.Sprintf("%s=%s deleted:%t", i.Path, i.Value, i.Deleted))
			return nil
		}
	}
	var changed, deleted []string
	if err := snap.Changed("/conf", then, collect(&changed)); err != nil {
		t.Fatal(err)
	}
	want := []string{"/conf/added= deleted:true", "/conf/changed=old deleted:false", "/conf/deleted=kept deleted:false", "/conf/expires= deleted:true"}
	if !slices.Equal(changed, want) {
		t.Errorf("changed: %q, want %q", changed, want)
	}
	if err := snap.Deleted("/conf", collect(&deleted)); err != nil {
		t.Fatal(err)
	}
	if want := []string{"/conf/deleted= deleted:true", "/conf/passing= deleted:true"}; !slices.Equal(deleted, want) {
		t.Errorf("deleted: %q, want %q", deleted, want)
	}
}

// TestBeforeDelete holds which value a deleted path had last.
func TestBeforeDelete(t *testing.T) {
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	write := func(ops ...Op) {
		for _, op := range ops {
			n.clock.advance(time.Minute) // the history has one version of each half minute
			if _, err := a.Write(t.Context(), []Op{op}); err != nil {
				t.Fatal(err)
			}
		}
	}
	put := func(path, value string) Op { return Op{Path: path, Value: []byte(value)} }
	remove := func(path string) Op { return Op{Path: path, Delete: true} }
	expiring := func(path string) Op {
		return Op{Path: path, Value: []byte("short"), Expires: time.UnixMilli(n.clock.wall).Add(time.Hour)}
	}
	write(put("/d/long-ago", "v"), remove("/d/long-ago"))
	n.clock.advance(8 * 24 * time.Hour)
	a.forgetsOld()
	write(put("/d/once", "old"), put("/d/once", "last"), remove("/d/once"))
	write(put("/d/twice", "last"), remove("/d/twice"), remove("/d/twice"))
	write(put("/d/back", "old"), remove("/d/back"), put("/d/back", "new"))
	write(put("/d/expired", "old"), expiring("/d/expired"))
	write(put("/d/would-have-expired", "old"), expiring("/d/would-have-expired"), remove("/d/would-have-expired"))
	write(remove("/d/never"), put("/other", "v"), remove("/other"))
	n.clock.advance(2 * time.Hour)
	a.forgetsOld()

	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	var got []string
	err = snap.BeforeDelete("/d", func(i Item) error {
		got = append(got, fmt.Sprintf("%s=%s %d", i.Path, i.Value, i.Size))
		return nil
	})
	if want := []string{"/d/long-ago= -1", "/d/once=last 4", "/d/twice=last 4"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("%q, want %q: %v", got, want, err)
	}
}

// TestLongListIsInOrder lists more paths than are read at a time, with more bytes than are held for them.
func TestLongListIsInOrder(t *testing.T) {
	n := newTestNet(t, 1)
	a := n.start("a", nil)
	a.apply(n.openPolicy())
	const size = 3 * windowBytes / 2 / firstWindow
	var want []string
	for i := range 3 * firstWindow {
		want = append(want, fmt.Sprintf("/l/%04d", i))
	}
	for some := range slices.Chunk(want, 100) {
		var ops []Op
		for _, path := range some {
			ops = append(ops, Op{Path: path, Value: bytes.Repeat([]byte(path), size/len(path))})
		}
		if _, err := a.Write(context.Background(), ops); err != nil {
			t.Fatal(err)
		}
	}
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	defer snap.Close()
	var got []string
	err = snap.List("/l", true, func(i Item) error {
		if !bytes.HasPrefix(i.Value, []byte(i.Path)) || len(i.Value) != size/len(i.Path)*len(i.Path) {
			t.Errorf("%s has the value of another path", i.Path)
		}
		got = append(got, i.Path)
		return nil
	})
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %d paths of %d, sorted: %t", err, len(got), len(want), slices.IsSorted(got))
	}
}
