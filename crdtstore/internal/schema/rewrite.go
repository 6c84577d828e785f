package schema

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"syncagent/crdtstore/disk"
	"syncagent/internal/sys/mountpoint"
	"syncagent/internal/test/fault"
)

// A rewrite of a running store leaves the same directories behind as one at a start (scrub.go), so the next start of any release mends
// a crash. One goroutine at a time calls Prepare, Rewrite and Tidy, in this order.

// Errors of a rewrite that callers tell apart.
var (
	// ErrBusy says that a later attempt may succeed without any help.
	ErrBusy = errors.New("the database is busy")
	// ErrNotReopened says that the database is closed for good. The next start opens the old rows or their copy.
	ErrNotReopened = errors.New("the database was closed for a rewrite, and cannot be opened again")
)

// AwaitUsers waits until all views and calls of this moment have ended. A long one would make Rewrite fail.
func (r *Rewritable) AwaitUsers(ctx context.Context) error { return r.users.awaitPresent(ctx) }

// Prepare fails if it is clear that Rewrite would. Commits may continue meanwhile.
func (r *Rewritable) Prepare() error {
	if err := r.Tidy(); err != nil {
		return err
	}
	if err := CheckRenamable(r.dir); err != nil {
		return err
	}
	if !r.db.Load().HasRoomForCopy() {
		return fmt.Errorf("%w: no space for a copy of the database", disk.ErrFull)
	}
	return nil
}

// CheckRenamable fails if another directory cannot take the place of dir.
func CheckRenamable(dir string) error {
	info, err := os.Lstat(dir)
	if err != nil {
		return err
	}
	resolved, err := filepath.EvalSymlinks(dir)
	if err == nil {
		resolved, err = filepath.Abs(resolved)
	}
	if err != nil {
		return err
	}
	if info.Mode()&fs.ModeSymlink != 0 || mountpoint.Of(resolved) == resolved {
		return fmt.Errorf("%s is a symbolic link or a mount point, and cannot be replaced; stop the agent, make it a plain directory, "+
			"and link or mount the whole data_dir instead", dir)
	}
	return nil
}

// Rewrite replaces the database by a copy of its rows. Nothing may be committed meanwhile. Views keep working, except during the swap
// at the end. The copy lacks row mq unless stillDue is set. After an error other than ErrNotReopened, the database is as it was.
func (r *Rewritable) Rewrite(ctx context.Context, stillDue bool) error {
	old := r.db.Load()
	fault.Point("rewrite.asked")
	if err := r.copy(ctx, old, stillDue); err != nil {
		return err
	}
	if err := old.Verify(ctx); err != nil { // a damaged table can hide rows without an error
		return err
	}
	fault.Point("rewrite.copied")
	if !old.PrepareClose() {
		return fmt.Errorf("%w: tables are being merged", ErrBusy)
	}
	if !r.users.empty(ctx) {
		old.CancelClose()
		return fmt.Errorf("%w: a list, a backup or a slow peer is still reading", ErrBusy)
	}
	defer r.users.open()
	if err := r.checkClosable(old); err != nil {
		old.CancelClose()
		return err
	}
	return r.swap(old)
}

// copy makes a closed and durable copy of the rows.
func (r *Rewritable) copy(ctx context.Context, old *disk.DB, stillDue bool) error {
	fresh, err := disk.Open(r.dir+scrubNew, DiskOptions(r.log))
	if err != nil {
		return err
	}
	r.unclosed = fresh
	filter := func(k, value []byte) ([]byte, bool, error) {
		return value, stillDue || string(k) != string(RewriteKey), nil
	}
	v := old.View()
	defer v.Close()
	err = copyRows(v, filter, func(rows *disk.Rows) error {
		defer r.step()()
		return errors.Join(ctx.Err(), fresh.Commit(rows))
	})
	if err != nil {
		return err
	}
	defer r.step()()
	if err := fresh.Sync(); err != nil {
		return err
	}
	if err := r.closeCopy(); err != nil {
		return err
	}
	return disk.SyncDir(filepath.Dir(r.dir))
}

func (r *Rewritable) closeCopy() error {
	if r.unclosed == nil {
		return nil
	}
	err := r.unclosed.Close()
	if errors.Is(err, disk.ErrLeftOpen) {
		return fmt.Errorf("%w: the copy of the database cannot be closed: %w", disk.ErrFull, err)
	}
	r.unclosed = nil
	return err
}

// checkClosable fails if the old database has to stay.
func (r *Rewritable) checkClosable(old *disk.DB) error {
	if exists(filepath.Join(r.dir, DamagedFile)) { // the copy would hide that from the next start
		return errors.New("rows are damaged; restart the agent, which rebuilds its store")
	}
	if old.Room() != disk.Roomy {
		return fmt.Errorf("%w: no space to close the database", disk.ErrFull)
	}
	return nil
}

// swap closes the old database and opens the copy in its place. If the old one cannot be renamed, it is opened again.
func (r *Rewritable) swap(old *disk.DB) error {
	defer r.step()()
	if err := old.Close(); err != nil {
		return r.breakDown(err)
	}
	fault.Point("rewrite.closed")
	notRenamed := os.Rename(r.dir, r.dir+scrubOld)
	fault.Point("rewrite.old-renamed")
	if err := nameCopy(r.dir); err != nil {
		return r.breakDown(err)
	}
	db, err := openRows(r.dir, r.log)
	if err != nil {
		return r.breakDown(err)
	}
	r.db.Store(db)
	fault.Point("rewrite.reopened")
	return notRenamed
}

func (r *Rewritable) breakDown(cause error) error {
	r.broken = fmt.Errorf("%w: %w", ErrNotReopened, cause)
	return r.broken
}

// Tidy removes the old database after a rewrite, or the copy after a failed one.
func (r *Rewritable) Tidy() error {
	if r.broken != nil {
		return r.broken
	}
	if err := r.closeCopy(); err != nil {
		return err
	}
	if err := finishScrub(r.dir); err != nil {
		return err
	}
	return disk.SyncDir(filepath.Dir(r.dir))
}
