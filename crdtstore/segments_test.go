package crdtstore

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/internal/apply"
	"syncagent/crdtstore/internal/contents"
	"syncagent/crdtstore/internal/schema"
	"syncagent/crdtstore/internal/view"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
)

// putMany writes values of 4 KB as one write, whose entries lie in a segment.
func (nd *node) putMany(prefix string, count int) {
	nd.t.Helper()
	var ops []Op
	for i := range count {
		ops = append(ops, Op{Path: fmt.Sprintf("%s/%03d", prefix, i), Value: manyValue(prefix, i)})
	}
	if _, err := nd.Write(context.Background(), ops); err != nil {
		nd.t.Fatal(err)
	}
}

func manyValue(prefix string, i int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%8.8s %07d", prefix, i), 256)
}

// checkMany holds that the paths from a number on show their values.
func (nd *node) checkMany(prefix string, from, count int) {
	nd.t.Helper()
	for i := from; i < count; i++ {
		path := fmt.Sprintf("%s/%03d", prefix, i)
		if got := nd.get(path); got != string(manyValue(prefix, i)) {
			nd.t.Fatalf("%s shows %.40q at %s", nd.name, got, path)
		}
	}
}

// fileBytes lets the store do what is due, and returns the size of all files with segments and chunks.
func (nd *node) fileBytes() (n int) {
	if err := nd.Answered(context.Background(), nd.self, nil, nil); err != nil {
		nd.t.Fatal(err)
	}
	return nd.disk.fileBytes()
}

func (m *memKV) fileBytes() (n int) {
	c := m.chunks
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, data := range c.files {
		n += len(data)
	}
	return n
}

// TestSpaceOfDroppedEntriesComesBack holds that dropped entries of a large write take no more space than the others, and that
// the last one takes the file along.
func TestSpaceOfDroppedEntriesComesBack(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	const count = 100
	a.putMany("/many", count)
	full := a.fileBytes()
	if full < count*4096 {
		t.Fatalf("the segment has %d bytes", full)
	}
	replace := func(from, to int) {
		for i := from; i < to; i++ {
			a.put(fmt.Sprintf("/many/%03d", i), "small")
		}
		n.clock.advance(view.Horizon + 2*time.Hour)
	}
	replace(0, 60)
	eventually(t, "half of the space", func() bool { return a.fileBytes() <= full/2 })
	a.checkMany("/many", 60, count)
	replace(60, count)
	eventually(t, "all of the space", func() bool { return a.fileBytes() == 0 })
}

// TestEntriesAreMovedInPieces holds that what is left of large segments is not read into memory at once, and so lies in several.
func TestEntriesAreMovedInPieces(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	n, a, _, _ := three(t, 1)
	var ops []Op
	for i := range 60 {
		ops = append(ops, Op{Path: fmt.Sprint("/many/", i), Value: make([]byte, 250<<10)})
	}
	if _, err := a.Write(t.Context(), ops); err != nil {
		t.Fatal(err)
	}
	for i := range 35 {
		a.put(fmt.Sprint("/many/", i), "small")
	}
	n.clock.advance(view.Horizon + 2*time.Hour)
	eventually(t, "segments of at most 4 MiB and an entry", func() bool {
		a.fileBytes()
		for _, ref := range a.disk.chunks.refs() {
			if data, err := a.disk.chunks.Get(ref, nil); err == nil && len(data) > 4<<20+record.MaxInlineValue {
				return false
			}
		}
		return true
	})
}

// TestSpaceComesBackAfterAClockReset holds that the pass that moves entries does not wait for a time that was taken back.
func TestSpaceComesBackAfterAClockReset(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	const count = 50
	leave := func(prefix string, most int) {
		t.Helper()
		a.putMany(prefix, count)
		for i := range count * 3 / 4 {
			a.put(fmt.Sprintf("%s/%03d", prefix, i), "small")
		}
		n.clock.advance(view.Horizon + 2*time.Hour)
		eventually(t, "the space below "+prefix, func() bool { return a.fileBytes() <= most })
	}
	a.clock.setOffset(90 * 24 * time.Hour)
	leave("/future", count*4096/2)
	a.clock.setOffset(0)
	if _, err := a.ResetClock(t.Context()); err != nil {
		t.Fatal(err)
	}
	leave("/now", count*4096)
}

// TestG7_WithdrawnRightLeavesNoByteInASegment holds that the entries of a large write which may no longer be read go while the
// agent runs, and the others stay.
func TestG7_WithdrawnRightLeavesNoByteInASegment(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	a, b := n.start("a", nil), n.startOn("b", nil, dir)
	a.apply(n.openPolicy())
	var ops []Op
	for i := range 20 {
		ops = append(ops, Op{Path: fmt.Sprintf("/secret/%d", i), Value: bytes.Repeat([]byte("hidden "), 1000)})
		ops = append(ops, Op{Path: fmt.Sprintf("/public/%d", i), Value: bytes.Repeat([]byte("open "), 1000)})
	}
	if _, err := a.Write(context.Background(), ops); err != nil {
		t.Fatal(err)
	}
	b.pull(a)
	files := filepath.Join(dir, "chunks")
	if !inFiles(t, files, "hidden hidden") {
		t.Fatal("b should have a segment with it")
	}
	b.apply(n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "b /public rw"))
	b.handOver(a)
	eventually(t, "the end of the change", func() bool { return !b.Stats().Judging })
	eventually(t, "files without what b may not read", func() bool { return !inFiles(t, files, "hidden hidden") })
	if got := strings.Count(b.tree(), "open open"); got < 20 || b.get("/secret/1") != "-" {
		t.Errorf("b shows %d values, and %.20q", got, b.get("/secret/1"))
	}
}

// TestG7_WithdrawnRightLeavesNoByteThatWasDroppedEarlier holds the same for an entry that has left the history while it could be read.
func TestG7_WithdrawnRightLeavesNoByteThatWasDroppedEarlier(t *testing.T) {
	t.Parallel()
	n, a, b, _ := three(t, 1)
	ops := []Op{{Path: "/secret/000", Value: manyValue("/secret", 0)}}
	for i := range 40 { // so more than half of the segment stays in use
		ops = append(ops, Op{Path: fmt.Sprintf("/many/%03d", i), Value: manyValue("/many", i)})
	}
	if _, err := a.Write(t.Context(), ops); err != nil {
		t.Fatal(err)
	}
	b.pull(a)
	a.put("/secret/000", "small")
	b.pull(a)
	n.clock.advance(view.Horizon + 2*time.Hour)
	b.put("/secret/000", "newer")
	b.fileBytes()
	if !b.disk.chunks.has(manyValue("/secret", 0)) {
		t.Fatal("b should have a segment with it")
	}
	b.apply(n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / rw", "b /many rw", "b /secret write"))
	eventually(t, "files without what b may not read", func() bool {
		b.fileBytes()
		return !b.disk.chunks.has(manyValue("/secret", 0))
	})
	b.checkMany("/many", 0, 40)
}

// TestG7_CompactionLeavesNoByteOfWhatIsWithdrawn holds the same for an entry that a compaction drops before its path was judged by the
// new policy.
func TestG7_CompactionLeavesNoByteOfWhatIsWithdrawn(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	b := n.openByHand("b")
	files := b.options.chunks.(*memChunks)
	do := func(r apply.Request) {
		t.Helper()
		b.loop.Add(r)
		if err := b.loop.Step(); err != nil {
			t.Fatal(err)
		}
	}
	setPolicy := func(text []byte) {
		t.Helper()
		p, err := b.checkPolicy(text)
		if err != nil {
			t.Fatal(err)
		}
		do(apply.PolicyTask(p))
	}
	a, policy := n.start("a", nil), n.openPolicy()
	a.apply(policy)
	setPolicy(policy)
	a.putMany("/secret", 20)
	a.putMany("/many", 40) // so more than half of the segment stays in use
	both := &apply.Ingest{From: a.self}
	err := a.Missing(t.Context(), nil, b.self, func(p record.Parcel) error {
		checked, _, _, err := b.check(a.self, []record.Parcel{p})
		both.Parcels = append(both.Parcels, checked...)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	do(both)
	if len(files.refs()) != 1 || !files.has(manyValue("/secret", 7)) {
		t.Fatal("both writes should lie in one segment")
	}

	setPolicy(n.policy(hosts, "group @hosts a b c", "@hosts peer", "a / write", "b /many rw")) // no reader is left
	do(apply.NewTask(func(t *apply.Turn) error {
		_, err := t.DropBlock(both.Parcels[0].Block, func(record.ID) bool { return false }, apply.SweepTimes{})
		return err
	}))
	if err := b.loop.CatchUp(); err != nil {
		t.Fatal(err)
	}
	if err := b.sweep(); err != nil {
		t.Fatal(err)
	}
	if files.has(manyValue("/secret", 7)) {
		t.Error("a file still has the value")
	}
	(&node{Store: b, t: t}).checkMany("/many", 0, 40)
}

// TestSnapshotKeepsItsEntries holds that a snapshot reads what was dropped since, and that the file goes after it.
func TestSnapshotKeepsItsEntries(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.putMany("/many", 20)
	s, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	for i := range 20 {
		a.put(fmt.Sprintf("/many/%03d", i), "small")
	}
	n.clock.advance(view.Horizon + 2*time.Hour)
	eventually(t, "the turn that drops the last of them", func() bool {
		a.fileBytes()
		v := a.disk.View()
		defer v.Close()
		left := false
		err := v.Scan([]byte{'l'}, nil, false, func([]byte, []byte) (bool, error) { left = true; return false, nil })
		return err == nil && !left
	})
	for i := range 20 {
		item, err := s.Get(fmt.Sprintf("/many/%03d", i), true)
		if err != nil || !bytes.Equal(item.Value, manyValue("/many", i)) {
			t.Fatalf("the snapshot shows %.20q, %v", item.Value, err)
		}
	}
	s.Close()
	eventually(t, "no file", func() bool { return a.fileBytes() == 0 })
}

// TestDamagedSegment holds that damage in a segment is never a wrong value, that the daily look finds it, and that another agent
// gives everything back, also after a restart.
func TestDamagedSegment(t *testing.T) {
	t.Parallel()
	damage := map[string]func(name string, data []byte) error{
		"flipped bit": func(name string, data []byte) error {
			data[len(data)/3] ^= 1
			return os.WriteFile(name, data, 0o600)
		},
		"cut":  func(name string, data []byte) error { return os.Truncate(name, int64(len(data)/2)) },
		"gone": func(name string, _ []byte) error { return os.Remove(name) },
	}
	for what, hurt := range damage {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			n := newTestNet(t, 1)
			dir := t.TempDir()
			a, b := n.startOn("a", nil, dir), n.start("b", nil)
			a.apply(n.openPolicy())
			a.putMany("/many", 50)
			b.pull(a)
			name := largest(t, filepath.Join(dir, "chunks", "*", "*"))
			data, err := os.ReadFile(name)
			if err == nil {
				err = hurt(name, data)
			}
			if err != nil {
				t.Fatal(err)
			}
			s, err := a.Snapshot()
			if err != nil {
				t.Fatal(err)
			}
			for i := range 50 {
				item, err := s.Get(fmt.Sprintf("/many/%03d", i), true)
				if err == nil && !bytes.Equal(item.Value, manyValue("/many", i)) || err != nil && !errors.Is(err, ErrCorrupt) {
					t.Errorf("a value reads as %.40q, %v", item.Value, err)
				}
			}
			s.Close()
			if err := a.verifyFiles(t.Context()); err != nil {
				t.Fatalf("the daily look says %v", err)
			}
			a.chunksMaintained()
			if !a.alarmed("corrupt") || a.Stats().Missing == 0 {
				t.Errorf("alarms %v, %d missing", a.alarms, a.Stats().Missing)
			}
			a.stop()
			a = n.startOn("a", nil, dir)
			if a.alarmed("store-damaged") || !a.alarmed("value-lost") {
				t.Errorf("after a restart: alarms %v", a.alarms)
			}
			meet(a, b)
			eventually(t, "the same view", func() bool { return a.Stats().ViewDigest == b.Stats().ViewDigest })
			a.checkMany("/many", 0, 50)
		})
	}
}

// TestZerosInASegment holds that zeros, which a power cut can leave in a file, neither hide what follows them nor are read without end.
func TestZerosInASegment(t *testing.T) {
	const lastPiece = 512 << 10 // the most that is read at once
	a, ref := newTestNet(t, 0).start("a", nil), contents.SegmentRef(7)
	if err := a.chunks.Put(ref, append(make([]byte, 2*lastPiece), 0, 0, 0, 1, 'x')); err != nil {
		t.Fatal(err)
	}
	in, last := &contents.Frames{Files: a.chunks, Ref: ref}, ""
	for range 2*lastPiece/contents.FrameSize + 1 {
		data, err := in.Next()
		if err != nil || data == nil {
			t.Fatalf("no entry, and %v", err)
		}
		last = string(data)
	}
	if _, err := in.Next(); last != "x" || err == nil {
		t.Errorf("the last entry is %q, then %v", last, err)
	}
}

// TestStoreThatWasMovedAwayComesBack holds that an operator who moves a store away can bring it back with all values.
func TestStoreThatWasMovedAwayComesBack(t *testing.T) {
	t.Parallel()
	n := newTestNet(t, 1)
	dir := t.TempDir()
	a := n.startOn("a", nil, dir)
	a.apply(n.openPolicy())
	a.putMany("/many", 50)
	a.stop()
	store := filepath.Join(dir, "store")
	if err := os.Rename(store, store+".old"); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		n.startOn("a", nil, dir).stop()
	}
	if err := errors.Join(os.RemoveAll(store), os.Rename(store+".old", store)); err != nil {
		t.Fatal(err)
	}
	a = n.startOn("a", nil, dir)
	a.checkMany("/many", 0, 50)
	if a.alarmed("store-damaged") {
		t.Error("it is taken for a damaged one")
	}
}

// TestFullDiskDelaysASegment holds that a write for whose segment there is no space waits for it, and loses nothing.
func TestFullDiskDelaysASegment(t *testing.T) {
	t.Parallel()
	_, a, _, _ := three(t, 1)
	tries := make(chan struct{}, 1)
	set := func(before func() error) {
		a.disk.chunks.mu.Lock()
		defer a.disk.chunks.mu.Unlock()
		a.disk.chunks.before = before
	}
	set(func() error {
		select {
		case tries <- struct{}{}:
		default:
		}
		return &os.PathError{Op: "write", Path: "segment", Err: syscall.ENOSPC}
	})
	go func() {
		<-tries
		<-tries
		set(nil)
	}()
	a.putMany("/many", 50)
	a.checkMany("/many", 0, 50)
}

// asVersion3 gives the rows the layout in which large entries had rows of their own, and adds what a turn that was cut off left.
func asVersion3(mem *memKV) (entries int) {
	r := disk.NewRows()
	var segments []uint64
	for k, value := range rowsOf(mem) {
		switch {
		case k[0] == 'l':
			r.Delete([]byte(k))
			segments = append(segments, binary.BigEndian.Uint64([]byte(k[1:])))
		case k[0] == 's':
			path, version, _ := schema.ParseSlotKey([]byte(k))
			sl, err := view.Decode(path, version, []byte(value))
			if err != nil {
				panic(err)
			}
			if sl.State != view.Elsewhere {
				continue
			}
			data := make([]byte, sl.At.Size)
			if _, err := mem.chunks.ReadAt(contents.SegmentRef(sl.At.Segment), data, int64(sl.At.At)); err != nil {
				panic(err)
			}
			r.Set(schema.EntryKey(sl.Entry), data)
			sl.At = view.Place{}
			r.Set([]byte(k), sl.Encode())
			entries++
		case k == string(schema.IdentityKey):
			r.Set([]byte(k), append([]byte{0, 0, 0, 3}, value[4:]...))
		}
	}
	for _, number := range segments {
		if err := mem.chunks.Remove(contents.SegmentRef(number)); err != nil {
			panic(err)
		}
	}
	cut := record.ID{1}
	r.Set(schema.EntryKey(cut), []byte("of a turn that was cut off"))
	r.Set([]byte{'x'}, cut[:])
	if err := errors.Join(mem.Commit(r), mem.Sync()); err != nil {
		panic(err)
	}
	return entries
}

// TestEntriesOfVersion3AreMoved holds that the large entries of an earlier version can be read at once, and leave their rows while
// the agent runs. TestG1_EveryCrashImageConverges cuts the power meanwhile.
func TestEntriesOfVersion3AreMoved(t *testing.T) {
	t.Parallel()
	n, a, _, _ := three(t, 1)
	a.putMany("/many", 400)
	a.put("/large", strings.Repeat("large", 20_000))
	want, mem := a.tree(), a.disk
	a.stop()
	if got := asVersion3(mem); got != 401 {
		t.Fatalf("%d entries", got)
	}
	a = n.start("a", mem)
	if a.tree() != want {
		t.Error("the tree is another one")
	}
	eventually(t, "no rows of entries", func() bool {
		for k := range rowsOf(mem) {
			if k[0] == 'e' || k[0] == 'x' {
				return false
			}
		}
		return true
	})
	if a.tree() != want {
		t.Error("the tree is another one after the entries were moved")
	}
	if err := a.verifyFiles(t.Context()); err != nil {
		t.Error(err)
	}
	v := mem.View()
	defer v.Close()
	if _, asked, err := v.Get(schema.ScrubKey); !asked || err != nil {
		t.Errorf("the next start does not give the space of the rows back: %v", err)
	}
}
