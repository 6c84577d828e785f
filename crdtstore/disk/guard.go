package disk

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// badger takes a damaged block for the end of its table, and reports nothing. A read then misses rows, and a merge drops the rest of
// the table for good. So an open DB verifies its tables when a checksum has failed anywhere in the process, and before merges. Once
// a table is found damaged, all reads and commits fail and no merge ends. The files stay as they are, for Recover.

// mismatches counts the checksums of badger that have failed in this process.
var mismatches atomic.Uint64

// countedError counts how often it is printed. badger prints its exported ErrChecksumMismatch into the error that it then drops.
type countedError struct{ error }

func (e countedError) Error() string {
	mismatches.Add(1)
	return e.error.Error()
}

func init() { y.ErrChecksumMismatch = countedError{y.ErrChecksumMismatch} } //nolint:reassign // its text stays

// mergeShare limits the cost of verifying before merges: one part in so many of the time. That finds the damage to the end of a
// block, at which badger does not get as far as the checksum.
const mergeShare = 50

// guard verifies the tables of an open DB. It is safe for concurrent use.
type guard struct {
	dir     string
	badger  atomic.Pointer[badger.DB] // nil while it starts
	seen    atomic.Uint64             // mismatches, when the last good verification began
	damage  atomic.Pointer[error]     // set once
	damaged chan struct{}             // closed after that

	failures *mergeFailures

	mu  sync.Mutex // lets readers and merges share one verification
	due time.Time  // from when a merge verifies again
}

func newGuard(dir string) *guard {
	g := &guard{dir: dir, damaged: make(chan struct{}), failures: newMergeFailures()}
	g.seen.Store(mismatches.Load())
	return g
}

// known returns the damage that was found, or nil.
func (g *guard) known() error {
	if err := g.damage.Load(); err != nil {
		return *err
	}
	return nil
}

// afterRead fails if a read that has just ended may have missed rows.
func (g *guard) afterRead() error {
	if g.seen.Load() == mismatches.Load() {
		return g.known()
	}
	return g.check(false)
}

// check verifies the tables if a checksum has failed since the last time, or if a merge is about to end and it is time.
func (g *guard) check(merging bool) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	began, count := time.Now(), mismatches.Load()
	if err := g.known(); err != nil || count == g.seen.Load() && (!merging || began.Before(g.due)) {
		return err
	}
	if err := g.verify(context.Background()); err != nil {
		return err
	}
	g.seen.Store(count)
	g.due = began.Add(mergeShare * time.Since(began))
	return nil
}

// awaitIntact returns when a merge may replace its tables. After damage that is never, unless the DB is removed.
func (g *guard) awaitIntact() {
	waitingTables.await(g.dir, func() bool {
		_, err := os.Stat(g.dir)
		return errors.Is(err, fs.ErrNotExist) || g.check(true) == nil
	})
}

// verify reads all tables, until ctx ends.
func (g *guard) verify(ctx context.Context) error {
	db := g.badger.Load()
	if err := g.known(); err != nil || db == nil { // before it starts, Open has verified them
		return err
	}
	for _, t := range db.Tables() { // not the files in the directory: some are being written
		if ctx.Err() != nil {
			return ctx.Err()
		}
		err := verifyTable(table.NewFilename(t.ID, g.dir))
		if err == nil || errors.Is(err, fs.ErrNotExist) || !hasTable(db, t.ID) {
			continue
		}
		if errors.Is(err, ErrCorrupt) && g.damage.CompareAndSwap(nil, &err) {
			close(g.damaged)
		}
		return err
	}
	return g.known()
}

// hasTable reports whether badger still reads a table. It removes a merged one by cutting it to nothing and then unlinking
// it, which looks like damage in between.
func hasTable(db *badger.DB, id uint64) bool {
	return slices.ContainsFunc(db.Tables(), func(t badger.TableInfo) bool { return t.ID == id })
}
