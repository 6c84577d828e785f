package disk

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4"
	"golang.org/x/sys/unix"

	"syncagent/crdtstore/disk/disktest"
	"syncagent/internal/test/testkit"
)

// TestNewMappingsHaveBlocks holds that badger never writes to a page without a block: it also notices when
// golang.org/x/sys/unix maps in another way.
func TestNewMappingsHaveBlocks(t *testing.T) {
	dir, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if got := blocksWhenMapped(t, dir); got != 0 {
		t.Errorf("a file that is no store's has %d blocks", got)
	}
	guardFiles(dir)
	if got := blocksWhenMapped(t, dir); got*512 < mappedSize {
		t.Errorf("%d blocks of 512 bytes", got)
	}
}

const mappedSize = 1 << 20

func blocksWhenMapped(t *testing.T, dir string) int64 {
	t.Helper()
	f, err := os.Create(filepath.Join(dir, "f.sst"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(mappedSize); err != nil {
		t.Fatal(err)
	}
	data, err := unix.Mmap(int(f.Fd()), 0, mappedSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(data) //nolint:errcheck // the test is over
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		t.Fatal(err)
	}
	return st.Blocks
}

// playFullDisk lets no file get blocks while full is set.
func playFullDisk(t *testing.T) (full *atomic.Bool) {
	full = new(atomic.Bool)
	f := func(fd int, mode uint32, offset, size int64) error {
		if full.Load() {
			return unix.ENOSPC
		}
		return unix.Fallocate(fd, mode, offset, size)
	}
	fallocate.Store(&f)
	t.Cleanup(func() { fallocate.Store(nil) })
	return full
}

// commitRows commits numbered rows of a quarter MiB until the disk takes no more, at most most.
func commitRows(t *testing.T, b *DB, from, most int) (next int) {
	t.Helper()
	for n := from; n < most; n++ {
		r := NewRows()
		r.Set(fmt.Appendf(nil, "%04d", n), make([]byte, 256<<10))
		if err := b.Commit(r); errors.Is(err, ErrFull) {
			return n
		} else if err != nil {
			t.Fatal(err)
		}
	}
	return most
}

func checkRows(t *testing.T, b *DB, n int) {
	t.Helper()
	v := b.View()
	defer v.Close()
	got := 0
	if err := v.Scan([]byte("0"), nil, false, func([]byte, []byte) (bool, error) { got++; return true, nil }); err != nil || got != n {
		t.Errorf("%d rows, %v; want %d", got, err, n)
	}
}

// TestDiskFillsUp holds that a store whose disk fills up refuses commits in time, is read meanwhile, and goes on.
func TestDiskFillsUp(t *testing.T) {
	testkit.Slow(t)
	full := playFullDisk(t)
	b, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	if b.Room() != Roomy {
		t.Error("no room on an empty disk")
	}
	n := 0
	for range 3 {
		n = commitRows(t, b, n, n+50) // more than a memtable, and not at the end of one
		full.Store(true)
		before := n
		n = commitRows(t, b, n, 1000)
		if n == 1000 || b.Room() != NoRoom {
			t.Fatalf("a full disk took all, room %d", b.Room())
		}
		if n == before {
			t.Error("nothing of the store's own found room")
		}
		checkRows(t, b, n)
		if err := b.Sync(); err != nil {
			t.Fatal(err)
		}
		full.Store(false)
		if b.Room() != Roomy {
			t.Error("no room when there is space again")
		}
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b, err = openBadger(b.dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	checkRows(t, b, n)
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestStartOnAFullDisk holds that a store which was killed can be opened and read on a full disk, again and again, and that
// what is committed there is on the disk as soon as there is space.
func TestStartOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	full := playFullDisk(t)
	b, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	n := commitRows(t, b, 0, 40)
	var open []*DB // those that were killed are still at work
	for range 4 {
		full.Store(true)
		open = append(open, b)
		b, err = openBadger(disktest.Killed(t, b.dir), slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		checkRows(t, b, n)
		if b.Room() != Scarce {
			t.Errorf("room %d", b.Room())
		}
		commitRows(t, b, n, n+1)
		checkRows(t, b, n+1)
		if err := b.Sync(); err != nil {
			t.Fatal(err)
		}
	}
	full.Store(false)
	if b.Room() != Roomy {
		t.Error("no room when there is space again")
	}
	n = commitRows(t, b, n+1, n+2)
	open = append(open, b)
	b, err = openBadger(disktest.Killed(t, b.dir), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	checkRows(t, b, n)
	for _, b := range append(open, b) {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	}
}

// TestCloseOnAFullDisk holds that a store does not wait for space to end.
func TestCloseOnAFullDisk(t *testing.T) {
	full := playFullDisk(t)
	b, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	commitRows(t, b, 0, 1)
	full.Store(true)
	if err := b.Close(); !errors.Is(err, ErrLeftOpen) {
		t.Errorf("close: %v", err)
	}
	full.Store(false)
	<-b.closed
}

// TestCloseWhenSpaceHasReturned holds that a table which had to wait earlier does not make Close give up, however slow the disk is.
func TestCloseWhenSpaceHasReturned(t *testing.T) {
	b, err := openBadger(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	commitRows(t, b, 0, 1)
	slowDisk := func(fd int, mode uint32, offset, size int64) error {
		time.Sleep(150 * time.Millisecond) // Close looks at the waiting tables meanwhile
		return unix.Fallocate(fd, mode, offset, size)
	}
	fallocate.Store(&slowDisk)
	t.Cleanup(func() { fallocate.Store(nil) })

	hasSpace := make(chan bool)
	go waitingTables.await(b.dir, func() bool { return <-hasSpace })
	hasSpace <- false
	if err := b.Close(); err != nil {
		t.Error(err)
	}
	hasSpace <- true
	<-b.closed
}

// TestMergesAreAnnounced holds that badger still says when it is about to make a table of a merge.
func TestMergesAreAnnounced(t *testing.T) {
	log := &announced{}
	options := badger.DefaultOptions(t.TempDir()).WithMemTableSize(1 << 20).WithValueThreshold(1 << 10).WithNumCompactors(0).WithLogger(log)
	options.NumMemtables = 1 // the writes wait for a slow disk, so Flatten finds enough tables to merge
	db, err := badger.Open(options)
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	for i := range 10_000 {
		if err := db.Update(func(txn *badger.Txn) error { return txn.Set(fmt.Appendf(nil, "%d", i%100), make([]byte, 1000)) }); err != nil {
			t.Fatal(err)
		}
	}
	if err := db.Flatten(1); err != nil {
		t.Fatal(err)
	}
	log.mu.Lock()
	defer log.mu.Unlock()
	if !log.merge {
		t.Errorf("no line with %q", aboutToMerge)
	}
}

type announced struct {
	mu    sync.Mutex
	merge bool
}

func (*announced) Errorf(string, ...any)   {}
func (*announced) Warningf(string, ...any) {}
func (*announced) Infof(string, ...any)    {}
func (a *announced) Debugf(f string, _ ...any) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.merge = a.merge || strings.Contains(f, aboutToMerge)
}
