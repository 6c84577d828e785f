package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgraph-io/badger/v4/table"
	"golang.org/x/sys/unix"

	"syncagent/internal/test/testkit"
)

// dueForAMerge returns a DB whose mergers rest until resume is called. It has enough tables for a merge, and rows for several new ones.
func dueForAMerge(t *testing.T) (db *DB, rows int, resume func()) {
	t.Helper()
	dir := t.TempDir()
	for {
		db = openTestBadger(t, dir)
		db.merging <- struct{}{}
		db.restMergers(true)
		resume = func() { <-db.merging }
		if db.badger.Levels()[0].NumTables > 16 { // a merger may have been faster, and left its tables in another level
			t.Cleanup(func() { _ = db.Close() })
			return db, rows, resume
		}
		rows = commitRows(t, db, rows, rows+1)
		resume()
		if err := db.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// breakTables has the second table that is mapped fail, or all of them, until stop is called.
func breakTables(t *testing.T, all bool, mmap func(system mmapFunc, length uintptr, fd int) (uintptr, error)) (stop func()) {
	system := systemMmap
	var tables atomic.Int64
	var stopped atomic.Bool
	systemMmap = func(addr, length uintptr, prot, flags, fd int, offset int64) (uintptr, error) {
		name, _ := os.Readlink(fmt.Sprintf("/proc/self/fd/%d", fd))
		if stopped.Load() || filepath.Ext(name) != ".sst" || (tables.Add(1) != 2 && !all) {
			return system(addr, length, prot, flags, fd, offset)
		}
		return mmap(system, length, fd)
	}
	t.Cleanup(func() { systemMmap = system })
	return func() { stopped.Store(true) }
}

func noMemory(mmapFunc, uintptr, int) (uintptr, error) { return 0, unix.ENOMEM }

// noSync returns memory that msync refuses, because it does not begin at a page.
func noSync(system mmapFunc, length uintptr, _ int) (uintptr, error) {
	addr, err := system(0, length+8, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, -1, 0)
	return addr + 8, err
}

func tableFiles(t *testing.T, db *DB) int {
	t.Helper()
	names, err := Match(db.dir, "*.sst")
	if err != nil {
		t.Fatal(err)
	}
	return len(names)
}

func TestFailedMergeKeepsAllRows(t *testing.T) {
	for name, c := range map[string]struct {
		fault func(*testing.T, *DB) (stop func())
		says  string
	}{
		"open of one table": {says: "1 of ", fault: func(t *testing.T, db *DB) func() {
			var last uint64
			for _, old := range db.badger.Tables() {
				last = max(last, old.ID)
			}
			taken := table.NewFilename(last+2, db.dir)
			if err := os.WriteFile(taken, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			return func() { _ = os.Remove(taken) }
		}},
		"mmap of all tables": {says: "cannot allocate memory", fault: func(t *testing.T, _ *DB) func() { return breakTables(t, true, noMemory) }},
		"msync of one table": {says: "1 of ", fault: func(t *testing.T, _ *DB) func() { return breakTables(t, false, noSync) }},
	} {
		t.Run(name, func(t *testing.T) {
			db, rows, resume := dueForAMerge(t)
			before := tableFiles(t, db)
			stop := c.fault(t, db)
			db.guard.failures.retry = time.Now().Add(time.Hour) // so that only Reclaim merges
			resume()
			if err := db.Reclaim(t.Context()); err == nil || !strings.Contains(err.Error(), c.says) {
				t.Fatalf("reclaim: %v", err)
			}
			<-db.FailedMerges()
			db.merging <- struct{}{}
			db.restMergers(true)
			stop()
			checkRows(t, db, rows)
			if after := tableFiles(t, db); after != len(db.badger.Tables()) {
				t.Errorf("%d files of tables are left, %d before", after, before)
			}
			resume()
			if err := db.Reclaim(t.Context()); err != nil {
				t.Errorf("without the fault: %v", err)
			}
			checkRows(t, db, rows)
		})
	}
}

func TestMergeThatBadgerBeginsIsTriedAgain(t *testing.T) {
	testkit.Slow(t)
	db, rows, resume := dueForAMerge(t)
	before := tableFiles(t, db)
	stop := breakTables(t, true, noSync)
	resume()
	<-db.FailedMerges()
	checkRows(t, db, rows)
	stop()
	for len(db.badger.Tables()) >= before {
		time.Sleep(10 * time.Millisecond)
	}
	checkRows(t, db, rows)
}

func TestMergeWaitsOnAFullDisk(t *testing.T) {
	testkit.Slow(t)
	db, rows, resume := dueForAMerge(t)
	full := playFullDisk(t)
	full.Store(true)
	began := time.Now()
	resume()
	merged := make(chan error)
	go func() { merged <- db.Reclaim(t.Context()) }()
	for !waitingTables.failedSince(db.dir, began) {
		time.Sleep(10 * time.Millisecond)
	}
	full.Store(false)
	err := <-merged
	select {
	case failed := <-db.FailedMerges():
		err = errors.Join(err, failed)
	default:
	}
	if err != nil {
		t.Error(err)
	}
	checkRows(t, db, rows)
}
