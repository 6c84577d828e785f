package disk

import (
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"
)

// badger removes every table that its MANIFEST does not name, and takes a MANIFEST that lost its end for a complete one. So
// before badger starts, the unnamed tables get a name that it does not know. Afterwards the rows say what they are. Of some
// rows it is known when they are deleted: if the DB has all others of those in the table, a kill cut off the flush or merge
// that wrote it; if one is missing, the MANIFEST lost the table.

// hiddenPrefix begins the name of such a table. Recover reads it like any other.
const hiddenPrefix = "lost-"

// hideUnnamed renames the tables that are complete and not named. Tables that an earlier start renamed before it crashed
// stay as they are. A table that is not complete was being written when the agent was killed: badger may remove it.
func hideUnnamed(dir string, named []string) error {
	names := make(map[string]bool)
	for _, name := range named {
		names[name] = true
	}
	files, err := Match(dir, "*.sst")
	if err != nil {
		return err
	}
	for _, f := range files {
		if names[f] || strings.HasPrefix(filepath.Base(f), hiddenPrefix) {
			continue
		}
		hidden := filepath.Join(dir, hiddenPrefix+filepath.Base(f))
		if _, err := os.Lstat(hidden); err == nil {
			continue // written by the start that crashed, which had all of its rows in a log
		}
		err := verifyTable(f)
		if errors.Is(err, ErrCorrupt) {
			continue
		}
		if err == nil {
			err = os.Rename(f, hidden)
		}
		if err != nil {
			return fmt.Errorf("open store: %w", err)
		}
	}
	return nil
}

// judgeUnnamed removes the renamed tables, or fails with ErrCorrupt if the DB lacks a row of theirs that it must have.
func (db *DB) judgeUnnamed(o Options) error {
	files, err := Match(db.dir, hiddenPrefix+"*.sst")
	if err != nil || len(files) == 0 {
		return err
	}
	txn := db.badger.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	v := db.View()
	defer v.Close()
	for _, f := range files {
		if err := hasRowsOf(txn, v, f, o); err != nil {
			return err
		}
	}
	for _, f := range files {
		if err := os.Remove(f); err != nil {
			return fmt.Errorf("open store: %w", err)
		}
	}
	return nil
}

// hasRowsOf fails with ErrCorrupt if a transaction does not see every row of a table that must be there.
func hasRowsOf(txn *badger.Txn, v View, file string, o Options) error {
	t, err := openTable(file)
	if err != nil {
		return fmt.Errorf("open store: table %s: %w", filepath.Base(file), err)
	}
	it := t.NewIterator(table.NOCACHE)
	defer it.Close() //nolint:errcheck // memory
	for it.Seek(y.KeyWithTs([]byte{o.Kept}, math.MaxUint64)); it.Valid(); it.Next() {
		key := y.ParseKey(it.Key())
		if key[0] != o.Kept {
			break
		}
		has, err := hasRow(txn, key)
		if err != nil {
			return err
		}
		if !has && o.Dropped != nil {
			has, err = o.Dropped(v, it.Value().Value)
			if err != nil {
				return err
			}
		}
		if !has {
			return fmt.Errorf("%w: the MANIFEST does not name table %s, which has a block that is nowhere else", ErrCorrupt, filepath.Base(file))
		}
	}
	return nil
}

// hasRow reports whether a row is there, or was there and is deleted: undoSplit deletes rows that are kept otherwise.
func hasRow(txn *badger.Txn, key []byte) (bool, error) {
	if _, err := txn.Get(key); !errors.Is(err, badger.ErrKeyNotFound) {
		return err == nil, err
	}
	o := badger.DefaultIteratorOptions
	o.AllVersions = true
	o.PrefetchValues = false
	it := txn.NewKeyIterator(key, o)
	defer it.Close()
	it.Rewind()
	return it.Valid(), nil
}
