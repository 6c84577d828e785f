package disk

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// It counts what the whole process writes, so it does not run in parallel.
func TestSyncWritesOnlyThePagesThatChanged(t *testing.T) {
	dir := t.TempDir()
	db := openTestBadger(t, dir)
	defer func() { db.Close() }()
	for _, step := range []struct {
		name   string
		before func()
	}{
		{"in a new log", func() {}},
		{"after the kernel has evicted the log", func() { evict(t, currentLog(db)) }},
		{"after another program has read the log", func() {
			if _, err := os.ReadFile(currentLog(db)); err != nil {
				t.Fatal(err)
			}
			for range 4 {
				syncedCommit(t, db, 900<<10)
			}
		}},
		{"after a reader has stopped halfway", func() { readPart(t, db, 0, 8<<20) }},
		{"after a reader has begun in the middle", func() { readPart(t, db, 5<<20, 4<<20) }},
		{"after a restart", func() {
			if err := db.Close(); err != nil {
				t.Fatal(err)
			}
			db = openTestBadger(t, dir)
		}},
		{"after a reader has mapped the log", func() {
			syncedCommit(t, db, 700)
			commitBesideMapping(t, db)
			for range 3 {
				syncedCommit(t, db, 900<<10)
			}
		}},
		{"after an evicted log was read", func() {
			evict(t, currentLog(db))
			readPart(t, db, 0, db.logs.size)
		}},
		{"in the next log", func() {
			full := currentLog(db)
			for currentLog(db) == full {
				syncedCommit(t, db, 512<<10)
			}
			awaitGone(t, full) // it has become a table
		}},
	} {
		step.before()
		wantSmallSyncs(t, db, step.name)
		syncedCommit(t, db, 512<<10) // folios grow with the distance from the start of the file
		wantSmallSyncs(t, db, step.name+", further on")
	}
}

func wantSmallSyncs(t *testing.T, db *DB, when string) {
	t.Helper()
	const commits = 20
	before := bytesWritten(t)
	for range commits {
		syncedCommit(t, db, 700)
	}
	each := (bytesWritten(t) - before) / commits
	if each == 0 {
		t.Skip("this file system does not count what is written")
	}
	if each > 2*os.Getpagesize() {
		t.Errorf("%s: a sync of 700 bytes writes %d", when, each)
	}
}

// readPart reads a part of the current log as another program would.
func readPart(t *testing.T, db *DB, from, size int64) {
	t.Helper()
	f, err := os.Open(currentLog(db))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := io.Copy(io.Discard, io.NewSectionReader(f, from, size)); err != nil {
		t.Fatal(err)
	}
}

// commitBesideMapping commits while the current log is mapped as by another program, whose pages cannot be evicted.
func commitBesideMapping(t *testing.T, db *DB) {
	t.Helper()
	f, err := os.Open(currentLog(db))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	mapped, err := unix.Mmap(int(f.Fd()), 0, int(db.logs.size), unix.PROT_READ, unix.MAP_SHARED|unix.MAP_POPULATE)
	if err != nil {
		t.Fatal(err)
	}
	syncedCommit(t, db, 700)
	if err := unix.Munmap(mapped); err != nil {
		t.Fatal(err)
	}
}

func syncedCommit(t *testing.T, db *DB, size int) {
	t.Helper()
	r := NewRows()
	r.Set([]byte("k"), make([]byte, size))
	if err := errors.Join(db.Commit(r), db.Sync()); err != nil {
		t.Fatal(err)
	}
}

// currentLog returns the file that badger wrote to at the last sync.
func currentLog(db *DB) string { return db.logs.begun[len(db.logs.begun)-1].Name() }

// evict takes a file that this process has mapped out of the cache, as memory pressure does.
func evict(t *testing.T, name string) {
	t.Helper()
	mappings, err := os.ReadFile("/proc/self/maps")
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(mappings)) {
		var from, to uintptr
		_, err := fmt.Sscanf(line, "%x-%x", &from, &to)
		if err == nil && strings.HasSuffix(line, " "+name+"\n") {
			_, _, _ = unix.Syscall(unix.SYS_MADVISE, from, to-from, unix.MADV_DONTNEED)
		}
	}
	f, err := os.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if err := unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED); err != nil {
		t.Fatal(err)
	}
}

func awaitGone(t *testing.T, name string) {
	t.Helper()
	for end := time.Now().Add(time.Minute); time.Now().Before(end); time.Sleep(time.Millisecond) {
		if _, err := os.Stat(name); errors.Is(err, fs.ErrNotExist) {
			return
		}
	}
	t.Fatalf("%s is still there", name)
}

func bytesWritten(t *testing.T) (n int) {
	t.Helper()
	counts, err := os.ReadFile("/proc/self/io")
	if err != nil {
		t.Skip(err)
	}
	_, rest, _ := strings.Cut(string(counts), "\nwrite_bytes: ")
	if _, err := fmt.Sscan(rest, &n); err != nil {
		t.Fatal(err)
	}
	return n
}

// A seek moves the offset of the file, which shows it.
func TestLogOnZFSIsNotSearched(t *testing.T) {
	log, err := os.CreateTemp(t.TempDir(), "log")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	if _, err := log.WriteAt([]byte("row"), 0); err != nil {
		t.Fatal(err)
	}
	for _, onZFS := range []bool{true, false} {
		end := logEnd{log: log, onZFS: onZFS}
		end.dropReadAhead(log)
		if at, _ := log.Seek(0, io.SeekCurrent); (at == 0) != onZFS {
			t.Errorf("on ZFS %t: the offset is %d", onZFS, at)
		}
	}
}
