package disk

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/y"
)

// dbView keeps the cursors it made: to make one costs more than a seek.
type dbView struct {
	db       *DB
	at       uint64
	txn      *badger.Txn
	up, down []*cursor // idle ones
	read     int       // bytes since pages were given back
}

func (v *dbView) Get(key []byte) ([]byte, bool, error) {
	item, err := v.txn.Get(key)
	if err := v.db.guard.afterRead(); err != nil {
		return nil, false, readError(err)
	}
	if errors.Is(err, badger.ErrKeyNotFound) {
		return nil, false, nil
	}
	if err != nil {
		return nil, false, readError(err)
	}
	value, err := item.ValueCopy(nil)
	if err != nil {
		return nil, false, readError(err)
	}
	v.count(key, value)
	return value, true, nil
}

// count notes that a row was read, so that a view which reads the whole store does not keep all of it in memory.
func (v *dbView) count(key, value []byte) {
	v.read += len(key) + len(value)
	if v.read >= muchRead {
		v.read = 0
		v.db.pages.release()
	}
}

func readError(err error) error {
	if errors.Is(err, y.ErrChecksumMismatch) {
		err = fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return fmt.Errorf("read store: %w", err)
}

func (v *dbView) Scan(prefix, start []byte, down bool, fn func(key, value []byte) (bool, error)) error {
	idle := &v.up
	if down {
		idle = &v.down
	}
	var c *cursor
	if n := len(*idle); n > 0 {
		c, *idle = (*idle)[n-1], (*idle)[:n-1]
	} else {
		c = newCursor(v.txn, down)
	}
	defer func() { *idle = append(*idle, c) }()
	switch {
	case start == nil && down:
		start = append(bytes.Clone(prefix), bytes.Repeat([]byte{0xff}, 128)...)
	case start == nil:
		start = prefix
	}
	for c.seek(start); c.it.ValidForPrefix(prefix); c.next() {
		if err := v.db.guard.afterRead(); err != nil {
			return readError(err)
		}
		item, more := c.it.Item(), false
		err := item.Value(func(value []byte) (err error) {
			v.count(item.Key(), value)
			more, err = fn(item.Key(), value)
			return err
		})
		if err != nil || !more {
			return err
		}
	}
	if err := v.db.guard.afterRead(); err != nil {
		return readError(err)
	}
	return nil
}

func (v *dbView) Close() {
	for _, c := range append(v.up, v.down...) {
		c.it.Close()
	}
	v.txn.Discard()
	if needed, risen := v.db.times.leave(v.at); risen {
		v.db.badger.SetDiscardTs(needed)
	}
}

// cursor is an iterator that reaches a nearby key by steps. A seek reads a block of each table that may hold the key, some twenty in a
// large store, while most steps read none. So scans of neighbouring keys, one after the other, cost little more than one scan.
type cursor struct {
	it     *badger.Iterator
	down   bool
	passed []byte // no row lies between this key and that of the iterator; empty: unknown
}

const (
	nearBytes = 2  // keys are near if they begin with the same kind and byte: one of 256 hashes does so by chance
	nearSteps = 32 // cost about as much as a seek in a large store
)

func newCursor(txn *badger.Txn, down bool) *cursor {
	o := badger.DefaultIteratorOptions
	o.PrefetchValues = false // values lie beside their keys
	o.Reverse = down
	return &cursor{it: txn.NewIterator(o), down: down}
}

// seek moves to the first row that does not come before a key.
func (c *cursor) seek(key []byte) {
	if len(c.passed) >= nearBytes && bytes.HasPrefix(key, c.passed[:nearBytes]) && c.before(c.passed, key) {
		for range nearSteps {
			if !c.it.Valid() || !c.before(c.it.Item().Key(), key) {
				return
			}
			c.next()
		}
	}
	c.it.Seek(key)
	c.passed = append(c.passed[:0], key...)
}

func (c *cursor) next() {
	c.passed = append(c.passed[:0], c.it.Item().Key()...)
	c.it.Next()
}

// before reports whether the cursor comes to one key before the other.
func (c *cursor) before(one, other []byte) bool {
	if c.down {
		one, other = other, one
	}
	return bytes.Compare(one, other) < 0
}
