package disk

import (
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"

	"syncagent/internal/test/fault"
)

// A transaction of badger may take 15 % of a memtable, 1.2 MB, but the largest block makes up to 2.3 MB of rows. Such a
// commit is split: it takes several transactions. It is atomic all the same:
//
//   - Views read at the last commit that has ended (timestamps.go), so they see no part of it alone.
//   - A mark is stored before the first transaction and removed after the last. If Open finds the mark, a crash came in
//     between, and every row that is newer than the mark gets the value that it had before. badger still has it, since no
//     view was newer.
//
// The mark is synced before the first transaction, and all transactions before the mark is removed: they may lie in the
// logs of two memtables, and a power cut may take any part of what is not synced.

var splitMark = []byte("mc")

// write stores rows in one transaction, or in several if one cannot hold them.
func (db *DB) write(r *Rows) error {
	txn := db.begin()
	defer func() { txn.Discard() }()
	for k, v := range r.changes {
		err := change(txn, k, v)
		if errors.Is(err, badger.ErrTxnTooBig) {
			err = db.endPart(txn)
			if err == nil {
				txn = db.begin()
				err = change(txn, k, v)
			}
		}
		if err != nil {
			return err
		}
	}
	if err := db.end(txn); err != nil {
		return err
	}
	for _, v := range r.changes { // not earlier: a sync in between would clear the flag and miss the value
		if len(v) >= valueLogFrom {
			db.valueLog.Store(true)
		}
	}
	if !db.split {
		return nil
	}
	fault.Point("commit.written")
	return db.unmark()
}

func change(txn *badger.Txn, key string, value []byte) error {
	if value == nil {
		return txn.Delete([]byte(key))
	}
	return txn.Set([]byte(key), value)
}

func (db *DB) begin() *badger.Txn {
	txn := db.badger.NewTransactionAt(db.last, true)
	if db.syncs.synced.Load() == db.last {
		_ = txn.Delete(syncMark) // an empty transaction has room for it
	}
	return txn
}

func (db *DB) end(txn *badger.Txn) error {
	db.written.Notify()
	db.last++
	defer db.syncs.written.Store(db.last)
	return txn.CommitAt(db.last, nil)
}

// endPart ends a transaction that another one of the same commit follows.
func (db *DB) endPart(txn *badger.Txn) error {
	if err := db.mark(); err != nil {
		return err
	}
	err := db.end(txn)
	fault.Point("commit.between")
	return err
}

// mark stores the mark before the first transaction of a split commit.
func (db *DB) mark() error {
	if db.split {
		return nil
	}
	if err := db.writeAlone(splitMark, []byte{}); err != nil {
		return err
	}
	db.split = true
	err := db.Sync()
	fault.Point("commit.marked")
	return err
}

// unmark removes the mark after the last one.
func (db *DB) unmark() error {
	if err := db.Sync(); err != nil {
		return err
	}
	db.split = false
	return db.writeAlone(splitMark, nil)
}

// writeAlone changes one row in a transaction of its own.
func (db *DB) writeAlone(key, value []byte) error {
	txn := db.begin()
	defer txn.Discard()
	if err := change(txn, string(key), value); err != nil {
		return err
	}
	return db.end(txn)
}

// undoSplit undoes a split commit that a crash cut off. The mark stays until everything is as it was, so a crash in here
// does no harm.
func (db *DB) undoSplit() error {
	now := db.badger.NewTransactionAt(db.last, false)
	defer now.Discard()
	mark, err := now.Get(splitMark)
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil
	}
	if err != nil {
		return readError(err)
	}
	before := db.badger.NewTransactionAt(mark.Version(), false)
	defer before.Discard()
	o := badger.DefaultIteratorOptions
	o.AllVersions = true // includes deleted rows
	o.SinceTs = mark.Version()
	o.PrefetchValues = false
	it := now.NewIterator(o)
	defer it.Close()
	r := NewRows()
	for it.Rewind(); it.Valid(); it.Next() {
		key := it.Item().KeyCopy(nil)
		item, err := before.Get(key)
		if errors.Is(err, badger.ErrKeyNotFound) {
			r.Delete(key)
			continue
		}
		if err != nil {
			return readError(err)
		}
		value, err := item.ValueCopy(nil)
		if err != nil {
			return readError(err)
		}
		r.Set(key, value)
	}
	fault.Point("commit.take-back")
	db.split = true
	if err := db.write(r); err != nil {
		return fmt.Errorf("take back %d rows: %w", r.Len(), err)
	}
	return nil
}
