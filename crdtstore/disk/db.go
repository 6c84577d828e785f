package disk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"

	"syncagent/internal/sys/pause"
)

// DB is ordered rows in a directory. All methods are safe for concurrent use.
type DB struct {
	badger   *badger.DB
	dir      string
	memtable int64 // bytes
	logs     logs
	buffers  buffers
	pages    *pages
	guard    *guard
	syncs    syncs
	valueLog atomic.Bool // a value went to badger's value log and may not be synced
	times    timestamps
	closed   chan struct{}

	merging     chan struct{} // holds an element while Reclaim or tendMergers is at work, and for good once Close has begun
	mergersRest bool          // guarded by merging
	written     pause.Signal  // wakes tendMergers
	prepared    bool          // PrepareClose has put that element there; only the goroutine that closes uses it
	closing     sync.Once
	closeErr    error // of badger, once closed is closed

	commits sync.Mutex
	last    uint64 // timestamp of the last transaction
	spent   int    // bytes committed since a next log was ready
	log     int    // number of the last one that was made
	split   bool   // a commit that takes several transactions has begun
	failed  error  // of a commit: what is left of it must not become visible with the next one
}

// memtable is the size of badger's memtables, which decides most of the memory that a busy agent needs: two memtables, and
// four times as much for each table that is being built. A transaction may take 15 % of a memtable.
const (
	memtable    = 8 << 20
	oldMemtable = 16 << 20 // of early stores, up to store version 2
)

// mergedAtOnce is how many new tables, each of one memtable, start a merge.
const mergedAtOnce = 16

// valueLogFrom is the size from which badger puts a value into its value log.
const valueLogFrom = 1 << 20

// openBadger opens or makes the rows in dir, without looking for damage.
func openBadger(dir string, log *slog.Logger) (*DB, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	dir, err := filepath.EvalSymlinks(dir) // as the kernel names it
	if err == nil {
		dir, err = filepath.Abs(dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open store: %w", err)
	}
	old, err := tidyLogs(dir)
	if err != nil {
		return nil, err
	}
	if old {
		db, err := openWith(dir, oldMemtable, log)
		if err != nil || db.Room() != Roomy {
			return db, err // the disk is full: the DB needs more memory until a start finds space
		}
		if err := db.Close(); err != nil { // turns the logs into tables
			return nil, fmt.Errorf("open store %s: %w", dir, err)
		}
	}
	return openWith(dir, memtable, log)
}

func openWith(dir string, memtable int64, log *slog.Logger) (*DB, error) {
	g := newGuard(dir)
	b, err := startBadger(g, memtable, log)
	if err != nil {
		return nil, err
	}
	g.badger.Store(b)
	db := &DB{
		badger: b, buffers: buffersOf(b), pages: pagesOf(b), dir: dir, memtable: memtable, last: b.MaxVersion(),
		logs:  logs{dir: dir, size: 2 * memtable, datasync: datasync},
		guard: g, merging: make(chan struct{}, 1), written: pause.NewSignal(), closed: make(chan struct{}),
	}
	if err := db.logs.open(); err != nil {
		return nil, errors.Join(fmt.Errorf("open store %s: %w", dir, err), db.Close())
	}
	if err := db.undoSplit(); err != nil {
		return nil, errors.Join(fmt.Errorf("open store %s: %w", dir, err), db.Close())
	}
	db.times.end(db.last)
	go db.tendMergers()
	return db, nil
}

// startBadger starts badger with settings for a small agent: its own take up to 700 MB of memory.
func startBadger(g *guard, memtable int64, log *slog.Logger) (*badger.DB, error) {
	dir := g.dir
	waiting, err := Match(dir, "*.mem")
	if err != nil {
		return nil, err
	}
	// badger makes two logs, and a table of each waiting one. If it cannot, it may try again without end, even to give up.
	if lacksInodes(dir, len(waiting)+2) {
		return nil, fmt.Errorf("open store %s: %w: too few free inodes (df -i); remove files of other programs there", dir, ErrFull)
	}
	forgetLogs(dir)
	guardFiles(dir)
	o := badger.DefaultOptions(dir)
	o.TableSizeMultiplier = 1 // with larger tables on each level, the memory of a merge would grow with the store
	db, err := badger.OpenManaged(o.
		WithSyncWrites(false). // Sync does it for many commits at once
		WithMemTableSize(memtable).
		WithNumMemtables(max(2, len(waiting))). // how many can wait to become tables; a start must not wait for that
		WithCompression(options.None).          // most bytes are hashes; so a read takes a block from the file as it is, which the kernel caches
		WithBlockCacheSize(0).
		WithIndexCacheSize(0).
		WithValueLogFileSize(4 << 20).
		WithBypassLockGuard(true).        // Lock comes earlier, and badger's lock writes a file, which fails on a full disk
		WithValueThreshold(valueLogFrom). // smaller values stay in the LSM tree, so one log holds nearly every row
		WithNumCompactors(2).
		WithBaseTableSize(1 << 20).           // a merge holds up to 13 tables in memory, six times their size
		WithNumLevelZeroTables(mergedAtOnce). // twice badger's rows a merge into the level below, which is most of what a large store costs
		WithNumLevelZeroTablesStall(30).
		WithChecksumVerificationMode(options.OnBlockRead).
		WithDetectConflicts(false). // one writer
		WithMetricsEnabled(false).
		WithLogger(badgerLog{log, g}))
	if err == nil {
		return db, nil
	}
	if causedBy(err, syscall.ENOSPC) || causedBy(err, syscall.EDQUOT) {
		err = fmt.Errorf("%w: %w", ErrFull, err)
	}
	return nil, fmt.Errorf("open store %s: %w", dir, err)
}

// tidyLogs removes logs without content, on which badger v4.9 would fail: the next log that lay ready, those that were in
// memory on a full disk, and what a kill between badger's truncate and unlink leaves. It reports whether a log may belong
// to a larger memtable than ours: badger would not find room for its rows. While a memtable is written to, its log has
// twice its size.
func tidyLogs(dir string) (old bool, err error) {
	err = eachLogFile(dir, func(name string) error {
		if written, err := hasContent(name); err != nil {
			return err
		} else if !written {
			return os.Remove(name)
		}
		fi, err := os.Stat(name)
		old = old || err == nil && filepath.Ext(name) == ".mem" && fi.Size() != 2*memtable
		return err
	})
	if err != nil {
		return false, fmt.Errorf("open store: %w", err)
	}
	return old, nil
}

// View returns the state after the last commit that has ended.
func (db *DB) View() View {
	at := db.times.enter()
	return &dbView{db: db, at: at, txn: db.badger.NewTransactionAt(at, false)}
}

// Views returns a function that reports whether all views of this moment are closed.
func (db *DB) Views() (closed func() bool) { return db.times.older() }

// Commit applies all rows or none. They are durable after the next Sync. If the disk has no room, the error wraps ErrFull
// and the next commit may succeed; after any other error all later commits fail.
func (db *DB) Commit(r *Rows) error {
	db.commits.Lock()
	defer db.commits.Unlock()
	if err := cmp.Or(db.failed, db.guard.known()); err != nil {
		return err
	}
	if err := db.spend(r); err != nil {
		return err
	}
	if err := db.write(r); err != nil {
		db.failed = fmt.Errorf("commit %d rows, %d bytes: %w", r.Len(), r.Size(), err)
		return db.failed
	}
	db.times.end(db.last)
	return nil
}

// Sync makes everything committed so far survive a power cut. After it failed once, it always fails.
func (db *DB) Sync() error {
	written := db.syncs.written.Load()
	if written != 0 && written == db.syncs.synced.Load() && !db.valueLog.Load() {
		return nil // the kernel would still flush the cache of the disk
	}
	err := db.logs.sync()
	if err == nil && db.valueLog.Swap(false) {
		err = db.badger.Sync()
		if err != nil {
			db.valueLog.Store(true)
		}
	}
	if err != nil {
		return fmt.Errorf("sync store: %w", err)
	}
	db.syncs.synced.Store(written)
	return nil
}

// Verify reads all tables, and returns an error that wraps ErrCorrupt if one is not what was written. It ends with ctx.
// After that all reads and commits fail.
func (db *DB) Verify(ctx context.Context) error { return db.guard.verify(ctx) }

// Damaged returns a channel that is closed when a read, a merge or Verify has found a damaged table. Verify returns the error.
func (db *DB) Damaged() <-chan struct{} { return db.guard.damaged }

// FailedMerges returns a channel that has the error when a merge could not write its tables. The old tables stay, and the merge is tried
// again. Further errors are dropped while one waits there.
func (db *DB) FailedMerges() <-chan error { return db.guard.failures.errs }

// Size returns the bytes of all tables.
func (db *DB) Size() (bytes int64) {
	for _, level := range db.badger.Levels() {
		bytes += level.Size
	}
	return bytes
}

// Reclaim merges all tables, so that the space of deleted rows goes back to the file system. It takes as long as writing the
// rest anew. badger cannot break off a merge: if ctx ends first, Reclaim returns and the merge continues; Close waits for it.
func (db *DB) Reclaim(ctx context.Context) error {
	if err := db.Verify(ctx); err != nil {
		return err
	}
	select {
	case db.merging <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	merged := make(chan error, 1)
	go func() {
		defer func() { <-db.merging }()
		db.mergersRest = false // Flatten ends by starting them
		db.written.Notify()
		merged <- db.badger.Flatten(1)
	}()
	select {
	case err := <-merged:
		if err != nil {
			return fmt.Errorf("merge tables: %w", err)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// badgerLog sends badger's lines to slog, its routine lines at debug level.
type badgerLog struct {
	log   *slog.Logger
	guard *guard
}

func (l badgerLog) Errorf(f string, a ...any) { l.log.Error("badger", "text", line(f, a)) }
func (l badgerLog) Infof(f string, a ...any)  { l.log.Debug("badger", "text", line(f, a)) }

func (l badgerLog) Warningf(f string, a ...any) {
	if !strings.Contains(f, mergeFailed) {
		l.log.Warn("badger", "text", line(f, a))
		return
	}
	l.log.Debug("badger", "text", line(f, a)) // a dump of the merge; the next warning has the error again
	if takeMerge() != nil {                   // it did not get as far as checkMerge
		l.guard.failures.note(fmt.Errorf("new tables could not be synced in %s", l.guard.dir))
	}
}

func (l badgerLog) Debugf(f string, a ...any) {
	if !strings.Contains(f, aboutToMerge) {
		return
	}
	l.guard.awaitFile()
	l.guard.awaitIntact()
	if len(a) > 1 && a[1] != uint64(0) {
		expectTable(l.guard)
	}
}

func line(f string, a []any) string { return strings.TrimSpace(fmt.Sprintf(f, a...)) }
