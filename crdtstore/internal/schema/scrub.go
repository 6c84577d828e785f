package schema

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"syncagent/crdtstore/disk"
	"syncagent/crdtstore/fault"
)

// badger keeps deleted bytes in its files until it happens to rewrite them. So after entries were dropped because the right
// to read them was withdrawn, or many large ones were moved, the next start copies all live rows into new files and removes
// the old ones. Row mx asks for this.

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
	if asked && !disk.CopyFits(dir) {
		log.Warn("the disk has no space for a copy of the store: a later start rewrites it", "dir", dir)
		asked = false
	}
	if err == nil && asked {
		log.Info("store is rewritten, so that its files hold nothing that was deleted")
		fault.Point("scrub.asked")
		err = copyRows(v, dir+scrubNew, log)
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
	exists := func(name string) bool {
		_, err := os.Stat(name)
		return !errors.Is(err, fs.ErrNotExist)
	}
	var err error
	if !exists(dir) && exists(dir+scrubOld) {
		// The new rows were complete and synced before the old ones lost their name.
		err = os.Rename(dir+scrubNew, dir)
		if err == nil {
			fault.Point("scrub.new-renamed")
			err = disk.SyncDir(filepath.Dir(dir))
		}
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(dir+scrubNew), os.RemoveAll(dir+scrubOld))
	}
	if err != nil {
		return fmt.Errorf("rewrite store: %w", err)
	}
	return nil
}

// copyAtOnce is how many bytes of rows end a commit of the copy: one transaction of badger holds them.
const copyAtOnce = 800 << 10

// copyRows copies the live rows into a new store. The change feed is left out, since it may name paths: watches start over.
func copyRows(v disk.View, dir string, log *slog.Logger) error {
	fresh, err := disk.Open(dir, DiskOptions(log))
	if err != nil {
		return err
	}
	r := disk.NewRows()
	err = v.Scan(nil, nil, false, func(k, value []byte) (bool, error) {
		if k[0] == 'f' || string(k) == string(ScrubKey) {
			return true, nil
		}
		if k[0] == 'l' {
			g, err := DecodeSegment(value)
			if err != nil {
				return false, err
			}
			g.Withdrawn = g.Live < g.Size // the first turns move the rest
			value = g.Encode()
		}
		if string(k) == string(CountersKey) {
			c, err := decodeCounters(value)
			if err != nil {
				return false, err
			}
			c.FeedFirst, c.FeedBytes = c.Feed+1, 0
			value = c.Encode()
		}
		r.Set(k, append([]byte(nil), value...))
		if r.Size() < copyAtOnce {
			return true, nil
		}
		err := fresh.Commit(r)
		r = disk.NewRows()
		return true, err
	})
	if err == nil {
		err = fresh.Commit(r)
	}
	if err == nil {
		err = fresh.Sync()
	}
	return errors.Join(err, fresh.Close())
}
