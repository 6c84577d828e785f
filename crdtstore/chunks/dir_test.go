package chunks

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"syncagent/internal/record"
)

func chunkOf(n int) (Ref, []byte) {
	data := []byte("chunk " + strconv.Itoa(n))
	return Ref{record.Tag{byte(n)}, record.ChunkID(data)}, data
}

func (d *Dir) unfinished(t *testing.T) int {
	t.Helper()
	left, err := filepath.Glob(filepath.Join(d.dir, "*", newPrefix+"*"))
	if err != nil {
		t.Fatal(err)
	}
	return len(left)
}

// TestChunkIsHereWhenItIsDurable holds that nobody relies on a chunk whose file is not synced yet.
func TestChunkIsHereWhenItIsDurable(t *testing.T) {
	t.Parallel()
	d := NewDir(t.TempDir())
	s, err := Open(d)
	if err != nil {
		t.Fatal(err)
	}
	ref, data := chunkOf(1)
	here := func() bool { return s.Has(ref.Path, ref.ID) || s.Check(ref) }
	if err := d.Put(ref, data); err != nil { // as by a put that has given the file its name, which may still be lost
		t.Fatal(err)
	}
	if here() {
		t.Error("it is here before its name is durable")
	}
	put := make(chan error, 1)
	d.syncing.Lock()
	go func() { put <- s.Put(ref, data) }()
	for d.unfinished(t) == 0 && len(put) == 0 {
		time.Sleep(time.Millisecond)
	}
	if here() {
		t.Error("it is here before it is synced")
	}
	select {
	case err := <-put:
		t.Errorf("it was said to be stored: %v", err)
	default:
	}
	d.syncing.Unlock()
	if err := <-put; err != nil {
		t.Fatal(err)
	}
	if !here() {
		t.Error("it is not here afterwards")
	}
	if got, err := d.Get(ref, nil); !bytes.Equal(got, data) || err != nil {
		t.Errorf("it is %q, %v", got, err)
	}
}

// TestChunksPutAtTheSameTime holds that each put of a group is told what became of it, also if one cannot be stored.
func TestChunksPutAtTheSameTime(t *testing.T) {
	t.Parallel()
	d := NewDir(t.TempDir())
	bad, _ := chunkOf(7)
	if err := os.MkdirAll(filepath.Join(d.name(bad), "in the way"), 0o700); err != nil {
		t.Fatal(err)
	}
	round := func() (failed int) {
		var wg sync.WaitGroup
		errs := make([]error, 100)
		for i := range errs {
			wg.Go(func() {
				ref, data := chunkOf(i % 50) // each twice
				errs[i] = d.Put(ref, data)
			})
		}
		wg.Wait()
		for i, err := range errs {
			ref, data := chunkOf(i % 50)
			if err != nil {
				failed++
			} else if got, err := d.Get(ref, nil); !bytes.Equal(got, data) || err != nil {
				t.Errorf("chunk %d was stored, and is %q, %v", i, got, err)
			}
		}
		if n := d.unfinished(t); n > 0 {
			t.Errorf("%d files are left", n)
		}
		return failed
	}
	if failed := round(); failed < 2 {
		t.Errorf("%d of 100 failed, 2 of them cannot be stored", failed)
	}
	if err := os.RemoveAll(d.name(bad)); err != nil {
		t.Fatal(err)
	}
	if failed := round(); failed > 0 {
		t.Errorf("%d of 100 failed", failed)
	}
}

// TestDamagedChunkStaysAside holds that what is left of a damaged chunk is kept as long as there is no better one.
func TestDamagedChunkStaysAside(t *testing.T) {
	t.Parallel()
	d := NewDir(t.TempDir())
	ref, data := chunkOf(1)
	there := func() []string {
		var names []string
		files, err := filepath.Glob(filepath.Join(d.dir, "*", "*"))
		for _, f := range files {
			names = append(names, filepath.Ext(f))
		}
		if err != nil {
			t.Fatal(err)
		}
		return names
	}
	put := func() error { return d.Put(ref, data) }
	aside := func() error { return d.SetAside(ref) }
	remove := func() error { return d.Remove(ref) }
	for i, step := range []struct {
		do   func() error
		want []string
	}{
		{put, []string{""}}, {aside, []string{damagedSuffix}}, {aside, []string{damagedSuffix}}, {put, []string{""}},
		{aside, []string{damagedSuffix}}, {remove, nil},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		if got := there(); !slices.Equal(got, step.want) {
			t.Errorf("after step %d there is %q, want %q", i, got, step.want)
		}
		s, err := Open(d)
		if err != nil || slices.Contains(s.List(), ref) != (step.want != nil) || s.Has(ref.Path, ref.ID) != slices.Contains(step.want, "") {
			t.Errorf("after step %d these chunks are listed: %v, %v", i, s.stored, err)
		}
	}
}
