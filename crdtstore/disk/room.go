package disk

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"time"
)

// Room says what the disk still takes.
type Room int

// The degrees of room.
const (
	NoRoom Room = iota // nothing may be committed
	Scarce             // for a while, what the caller cannot do without
	Roomy              // any commit
)

// A memtable takes any commit as long as its next log is ready (logs.go). Without one the memtable must not run full, as
// badger would have to make a log. So the bytes are counted that were committed since a log was ready last.
const (
	scarceShare = 4   // of a memtable: while less is spent, there is Scarce room
	commitShare = 2   // of a memtable: a commit that would spend more fails
	rowCost     = 150 // bytes that badger needs for a row beside key and value
)

// Room returns what the disk still takes.
func (db *DB) Room() Room {
	db.commits.Lock()
	defer db.commits.Unlock()
	switch {
	case db.prepare() == nil:
		return Roomy
	case db.spent < int(db.memtable)/scarceShare:
		return Scarce
	}
	return NoRoom
}

// prepare fails unless the next commit is sure to find room.
func (db *DB) prepare() error {
	db.pages.release()
	if err := persistLogs(db.dir); err != nil {
		return err
	}
	err := db.logs.prepare()
	if n := db.logs.number; n != db.log { // a memtable is full
		db.log = n
		db.buffers.forget()
	}
	return err
}

// spend counts rows before they are committed. It fails with ErrFull if there is no room for them.
func (db *DB) spend(r *Rows) error {
	size := r.Size() + rowCost*r.Len()
	err := db.prepare()
	if err == nil {
		db.spent = 0
	} else if db.spent+size > int(db.memtable)/commitShare {
		return fmt.Errorf("commit: %w: %w", ErrFull, err)
	}
	db.spent += size
	db.logs.expect(size, db.syncs.synced.Load() == db.syncs.written.Load())
	return nil
}

// mergePatience is how long Close waits for a merge of tables: badger would unmap them under it, and the process would crash.
const mergePatience = 5 * time.Second

// PrepareClose waits for the merge that would make Close give up, and reports whether it has ended. If so, Close or CancelClose must
// follow. The DB works as before meanwhile.
func (db *DB) PrepareClose() bool {
	if db.prepared {
		return true
	}
	select {
	case db.merging <- struct{}{}:
		db.prepared = true
	case <-time.After(mergePatience):
	}
	return db.prepared
}

// CancelClose undoes PrepareClose.
func (db *DB) CancelClose() {
	db.prepared = false
	<-db.merging
}

// Close writes the logs to tables. If there is no space or inode for that, badger would wait without end, and a merge of a large store
// takes longer than a stop may: then Close returns ErrLeftOpen, and the directory must stay locked until the process ends.
// What was synced is safe. After ErrLeftOpen, Close may be called again.
func (db *DB) Close() error {
	if !db.PrepareClose() {
		return fmt.Errorf("tables are being merged: %w", ErrLeftOpen)
	}
	began := time.Now()
	db.closing.Do(func() {
		db.pages.stop()
		go func() { db.closeErr = db.badger.Close(); close(db.closed) }()
	})
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for {
		select {
		case <-db.closed:
			forgetLogs(db.dir)
			if err := errors.Join(db.closeErr, db.logs.close()); err != nil {
				return fmt.Errorf("close store: %w", err)
			}
			return nil
		case <-look.C:
			if err := probeFile(db.dir); err != nil {
				return fmt.Errorf("no table can be made: %w: %w", err, ErrLeftOpen)
			}
			if waitingTables.failedSince(db.dir, began) {
				return fmt.Errorf("the disk is full, or a table is damaged: %w", ErrLeftOpen)
			}
		}
	}
}

// waitingTables knows of the tables that badger cannot make for lack of space, or must not make of damaged ones.
var waitingTables = tableWaits{failed: map[string]time.Time{}}

type tableWaits struct {
	mu     sync.Mutex
	failed map[string]time.Time // by directory, when the last try began, if it failed
}

// await returns when try succeeds for a table in dir.
func (w *tableWaits) await(dir string, try func() bool) {
	for !w.attempt(dir, try) {
		time.Sleep(100 * time.Millisecond)
	}
}

// attempt calls try once, and records the result.
func (w *tableWaits) attempt(dir string, try func() bool) bool {
	began := time.Now()
	ok := try()
	w.mu.Lock()
	defer w.mu.Unlock()
	if ok {
		delete(w.failed, dir)
	} else {
		w.failed[dir] = began
	}
	return ok
}

// failedSince reports whether a table in dir waits after a try that began at t or later. An earlier try says nothing about the
// present: the disk may have space again.
func (w *tableWaits) failedSince(dir string, t time.Time) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	began, failed := w.failed[dir]
	return failed && !began.Before(t)
}

// awaitFile returns when a merge can make a file. A full disk is no failure of the merge: Room tells of it.
func (g *guard) awaitFile() {
	waitingTables.await(g.dir, func() bool {
		err := probeFile(g.dir)
		if err == nil || errors.Is(err, fs.ErrNotExist) { // the DB was removed
			return true
		}
		if !isFull(err) {
			g.failures.report(fmt.Errorf("no new table can be made in %s: %w", g.dir, cmp.Or(errors.Unwrap(err), err)))
		}
		return false
	})
}

// probeFile fails unless a file can be made in dir.
func probeFile(dir string) error {
	f, err := os.CreateTemp(dir, "probe-")
	if err != nil {
		return err
	}
	return errors.Join(f.Close(), os.Remove(f.Name()))
}
