package disk

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"time"

	"github.com/dgraph-io/badger/v4"

	"syncagent/internal/test/fault"
)

// Recover copies file by file, and every version of a row keeps its timestamp. So the order of the files does not matter, a row that
// was deleted stays deleted, and to copy a file twice does no harm. That lets a disk without room for two copies take the rows: an
// intact table is removed as soon as its rows are durable in the new DB.

// movedFile is a file in a damaged DB. It says that some of its tables are in the new DB only.
const movedFile = "MOVED"

// recoverAtOnce is how many bytes of rows are written at a time.
const recoverAtOnce = 512 << 10

// RecoverOptions say what Recover copies.
type RecoverOptions struct {
	Skip    func(key []byte) bool // rows that are not needed
	Reserve uint64                // bytes of the disk that should stay free
	Log     *slog.Logger
}

// Recover makes a DB in directory to with the rows that can be read of the damaged DB in from. Where the damage hit, a row is missing
// or has an earlier value. After an error or a crash it continues where it has to. If from does not exist, it opens what was copied.
func Recover(from, to string, o RecoverOptions) (*DB, Damage, error) {
	files, err := rowFiles(from)
	gone := errors.Is(err, fs.ErrNotExist)
	if err != nil && !gone {
		return nil, Damage{}, fmt.Errorf("read damaged store: %w", err)
	}
	_, err = os.Stat(filepath.Join(from, movedFile))
	moved := !errors.Is(err, fs.ErrNotExist)
	if !moved && !gone {
		if err := os.RemoveAll(to); err != nil {
			return nil, Damage{}, fmt.Errorf("copy damaged store: %w", err)
		}
	}
	r := recovery{RecoverOptions: o, from: from, move: !fitsBeside(from, o.Reserve)}
	_, err = os.Stat(to)
	r.found.Commits = gone || !moved && lacksTables(from) || moved && err != nil // or somebody has removed the tables that were moved
	r.db, err = openBadger(to, o.Log)
	if err != nil {
		return nil, Damage{}, err
	}
	if err := r.copyAll(files); err != nil {
		return nil, Damage{}, errors.Join(fmt.Errorf("copy damaged store: %w", err), r.db.Close())
	}
	return r.db, r.found, nil
}

// lacksTables reports whether a table is gone that the MANIFEST names.
func lacksTables(dir string) bool {
	named, _ := tablesOf(dir) // without it nobody knows
	for _, name := range named {
		if _, err := os.Stat(name); err != nil {
			return true
		}
	}
	return false
}

// recovery is one run of Recover. No view is opened before it ends, so badger drops no version of a row.
type recovery struct {
	RecoverOptions
	from  string
	move  bool // there is no room for a second copy
	db    *DB
	found Damage

	batch []rowVersion
	size  int   // of batch, bytes
	err   error // of writing; nothing is written after it
}

func (r *recovery) copyAll(files []string) error {
	for _, name := range files {
		if err := r.copyFile(name); err != nil {
			return err
		}
		fault.Point("rebuild.file-copied")
	}
	r.db.last = max(r.db.last, r.db.badger.MaxVersion())
	r.renewDeletes()
	r.db.times.end(r.db.last)
	return r.err
}

func (r *recovery) copyFile(name string) error {
	found, err := salvageFile(name, func(v rowVersion) {
		// Without the mark a split commit is not undone. If only its removal was lost, all later commits would be.
		if !bytes.Equal(v.key, splitMark) && !r.Skip(v.key) {
			r.add(v)
		}
	})
	r.flush()
	if err := errors.Join(err, r.err); err != nil {
		return err
	}
	if found.any() {
		r.Log.Warn("a file of the store is damaged", "file", filepath.Base(name))
		r.found.Rubble = append(r.found.Rubble, found.Rubble...)
		r.found.Commits = r.found.Commits || found.Commits
		return nil
	}
	if !r.move {
		return nil
	}
	err = errors.Join(r.db.Sync(), SyncDir(filepath.Dir(r.db.dir)), os.WriteFile(filepath.Join(r.from, movedFile), nil, 0o600), SyncDir(r.from))
	if err != nil {
		return err
	}
	return os.Remove(name)
}

func (r *recovery) add(v rowVersion) {
	v.key, v.value = bytes.Clone(v.key), bytes.Clone(v.value)
	r.batch = append(r.batch, v)
	r.size += len(v.key) + len(v.value) + rowCost
	if r.size >= recoverAtOnce {
		r.flush()
	}
}

func (r *recovery) flush() {
	if r.err == nil && len(r.batch) > 0 {
		r.err = r.write()
	}
	r.batch, r.size = r.batch[:0], 0
}

// roomPatience is how long a recovery waits for badger to turn a full log into a table, which frees space.
const roomPatience = 3 * time.Second

func (r *recovery) write() error {
	for began := time.Now(); r.db.Room() != Roomy; time.Sleep(roomPatience / 100) {
		if time.Since(began) > roomPatience {
			return ErrFull
		}
	}
	w := r.db.badger.NewManagedWriteBatch()
	defer w.Cancel()
	for _, v := range r.batch {
		var err error
		if v.deleted {
			err = w.DeleteAt(v.key, v.at)
		} else {
			err = w.SetEntryAt(badger.NewEntry(v.key, v.value), v.at)
		}
		if err != nil {
			return err
		}
		if len(v.value) >= valueLogFrom {
			r.db.valueLog.Store(true)
		}
	}
	return w.Flush()
}

// renewDeletes deletes the deleted rows once more. badger drops a delete when no table below it has the row, as it relies on newer
// versions being written later. Here they may have come first.
func (r *recovery) renewDeletes() {
	txn := r.db.badger.NewTransactionAt(math.MaxUint64, false)
	defer txn.Discard()
	o := badger.DefaultIteratorOptions
	o.AllVersions, o.PrefetchValues = true, false
	it := txn.NewIterator(o)
	defer it.Close()
	r.db.last++
	var key []byte
	deleted := false // by the newest version of key, and not renewed yet
	for it.Rewind(); it.Valid() && r.err == nil; it.Next() {
		switch item := it.Item(); {
		case !bytes.Equal(item.Key(), key):
			key, deleted = item.KeyCopy(key), item.IsDeletedOrExpired()
		case deleted:
			r.add(rowVersion{key: key, at: r.db.last, deleted: true})
			deleted = false
		}
	}
	r.flush()
}
