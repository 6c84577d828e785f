package schema

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"syncagent/crdtstore/disk"
	"syncagent/internal/test/fault"
)

// badger keeps deleted bytes in its files until it happens to rewrite them. So after entries were dropped because the right
// to read them was withdrawn, or many large ones were moved, the next start copies all live rows into new files and removes
// the old ones. Row mx asks for this. An erasure cannot wait for a start: see Rewritable.

const (
	scrubNew = ".scrub-new" // rows copied so far; worth nothing until it is renamed
	scrubOld = ".scrub-old" // the old store; worth nothing once the new one has its name
)

// Open opens the rows in dir, after it has rewritten them if that was asked for. A crash at any moment leaves the
// old store or the new one; finishScrub finds out which.
func Open(dir string, log *slog.Logger) (*disk.DB, error) {
	if err := finishScrub(dir); err != nil {
		return nil, err
	}
	db, err := openRows(dir, log)
	if err != nil {
		return nil, err
	}
	v := db.View()
	_, asked, err := v.Get(ScrubKey)
	if why := CheckRenamable(dir); why != nil {
		log.Warn("the store cannot be rewritten, so deleted values stay in its files, and this host confirms no erasure", "error", why)
		asked = false
	}
	if asked && !disk.CopyFits(dir) {
		log.Warn("the disk has no space for a copy of the store: a later start rewrites it", "dir", dir)
		asked = false
	}
	if err == nil && asked {
		log.Info("store is rewritten, so that its files hold nothing that was deleted")
		fault.Point("scrub.asked")
		err = copyAtStart(v, dir+scrubNew, log)
	}
	v.Close()
	if err == nil && !asked {
		return db, nil
	}
	if err := errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	fault.Point("scrub.copied")
	if err := os.Rename(dir, dir+scrubOld); err != nil {
		return nil, fmt.Errorf("rewrite store: %w", err)
	}
	fault.Point("scrub.old-renamed")
	if err := finishScrub(dir); err != nil {
		return nil, err
	}
	return openRows(dir, log)
}

// finishScrub completes or undoes a rewrite that a crash cut off.
func finishScrub(dir string) error {
	err := nameCopy(dir)
	if err == nil {
		err = errors.Join(os.RemoveAll(dir+scrubNew), os.RemoveAll(dir+scrubOld))
	}
	if err != nil {
		return fmt.Errorf("rewrite store: %w", err)
	}
	return nil
}

// nameCopy gives the copy the name dir, if the old rows have lost it. The copy was complete and synced before that.
func nameCopy(dir string) error {
	if exists(dir) || !exists(dir+scrubOld) {
		return nil
	}
	if err := os.Rename(dir+scrubNew, dir); err != nil {
		return err
	}
	fault.Point("scrub.new-renamed")
	return disk.SyncDir(filepath.Dir(dir))
}

func exists(name string) bool {
	_, err := os.Stat(name)
	return !errors.Is(err, fs.ErrNotExist)
}

// IsScrubDir reports whether a directory is one that a rewrite makes and removes.
func IsScrubDir(name string) bool {
	return strings.HasSuffix(name, scrubNew) || strings.HasSuffix(name, scrubOld)
}

// copyAtStart copies the live rows into a new store.
func copyAtStart(v disk.View, dir string, log *slog.Logger) error {
	fresh, err := disk.Open(dir, DiskOptions(log))
	if err != nil {
		return err
	}
	err = copyRows(v, rowAtStart, fresh.Commit)
	if err == nil {
		err = fresh.Sync()
	}
	return errors.Join(err, fresh.Close())
}

// rowAtStart is the rowFilter of a start. The change feed is left out, since it may name paths: watches start over.
func rowAtStart(k, value []byte) (copied []byte, keep bool, err error) {
	switch {
	case k[0] == 'f', string(k) == string(ScrubKey):
		return nil, false, nil
	case k[0] == 'l':
		g, err := DecodeSegment(value)
		g.Withdrawn = g.Live < g.Size // the first turns move the rest
		return g.Encode(), true, err
	case string(k) == string(CountersKey):
		c, err := decodeCounters(value)
		c.FeedFirst, c.FeedBytes = c.Feed+1, 0
		return c.Encode(), true, err
	}
	return value, true, nil
}

// rowFilter returns the value that a row has in a copy, or false if the copy lacks it.
type rowFilter func(k, value []byte) (copied []byte, keep bool, err error)

// copyAtOnce is how many bytes of rows end a commit of the copy: one transaction of badger holds them.
const copyAtOnce = 800 << 10

// copyRows passes the rows of a view to commit, some at a time.
func copyRows(v disk.View, filter rowFilter, commit func(*disk.Rows) error) error {
	r := disk.NewRows()
	err := v.Scan(nil, nil, false, func(k, value []byte) (bool, error) {
		value, keep, err := filter(k, value)
		if err != nil || !keep {
			return true, err
		}
		r.Set(k, bytes.Clone(value))
		if r.Size() < copyAtOnce {
			return true, nil
		}
		err = commit(r)
		r = disk.NewRowsFor(r.Len())
		return true, err
	})
	if err != nil {
		return err
	}
	return commit(r)
}
