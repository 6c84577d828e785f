package disk

import (
	"errors"
	"fmt"
	"log/slog"
)

// Options say what Open may expect of the rows. It finds damage by it that badger does not notice.
type Options struct {
	// First is the key of a row that the first commit writes and that is never deleted.
	First []byte
	// Kept is the first byte of the keys of rows that are deleted only if Dropped says so, or by a crash in their commit.
	Kept byte
	// Dropped reports whether such a row, with this value, may be missing.
	Dropped func(v View, value []byte) (bool, error)
	Log     *slog.Logger
}

// Open opens or makes the DB in dir, after it has checked all that lies there. An error that wraps ErrCorrupt means damage.
// So does any other, unless IsResourceError explains it, or it wraps ErrFull: badger has no error of its own for most damage.
func Open(dir string, o Options) (*DB, error) {
	if errNoHook != nil {
		o.Log.Warn("this program was built with a version of golang.org/x/sys that the store does not know: it writes more to its disk, and may be killed if that fills up", "reason", errNoHook)
	}
	if errNoMergeCheck != nil {
		o.Log.Warn("this program was built with a protobuf library that the store does not know: a disk error during a merge can lose values", "reason", errNoMergeCheck)
	}
	if err := renameStrays(dir); err != nil {
		return nil, err
	}
	tables, err := tablesOf(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range tables {
		if err := verifyTable(f); err != nil {
			return nil, err
		}
	}
	if err := checkLogs(dir); err != nil {
		return nil, err
	}
	if err := hideUnnamed(dir, tables); err != nil {
		return nil, err
	}
	db, err := openBadger(dir, o.Log)
	if err != nil {
		return nil, err
	}
	err = db.judgeUnnamed(o)
	if err == nil && len(tables) > 0 {
		err = db.checkFirst(o.First)
	}
	if err != nil {
		return nil, errors.Join(err, db.Close())
	}
	return db, nil
}

// checkFirst fails if the row of the first commit is missing.
func (db *DB) checkFirst(key []byte) error {
	v := db.View()
	defer v.Close()
	_, ok, err := v.Get(key)
	if err == nil && !ok {
		err = fmt.Errorf("%w: tables are there, but no identity row", ErrCorrupt)
	}
	return err
}
