package disk

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"syncagent/internal/sys/atomicfile"

	"golang.org/x/sys/unix"
)

// Free returns the bytes that an unprivileged process may still write below dir; ok is false if that is not known.
func Free(dir string) (bytes uint64, ok bool) {
	var st unix.Statfs_t
	if dir == "" || unix.Statfs(dir, &st) != nil {
		return 0, false
	}
	return st.Bavail * uint64(st.Bsize), true //nolint:gosec // a block size is positive
}

// OutOfInodes reports whether no file can be made below dir, however many bytes are free.
func OutOfInodes(dir string) bool { return lacksInodes(dir, 1) }

// lacksInodes reports whether fewer than so many files can be made below dir.
func lacksInodes(dir string, files int) bool {
	var st unix.Statfs_t
	return dir != "" && unix.Statfs(dir, &st) == nil && st.Files > 0 && st.Ffree < uint64(files) // btrfs reports no inodes at all
}

// CopyFits reports whether there is space for a second copy of the DB in dir.
func CopyFits(dir string) bool { return fitsBeside(dir, 0) }

// HasRoomForCopy is CopyFits with space for the merges of the copy, which write their new tables before they remove the old ones.
func (db *DB) HasRoomForCopy() bool {
	return fitsBeside(db.dir, uint64(min(db.Size(), mergedAtOnce*memtable)))
}

// fitsBeside reports whether a second copy of the DB in dir leaves so many bytes free.
func fitsBeside(dir string, reserve uint64) bool {
	needed := reserve + 4*memtable // logs
	files, err := os.ReadDir(dir)
	for _, f := range files {
		if fi, err := f.Info(); err == nil {
			needed += uint64(fi.Size())
		}
	}
	free, ok := Free(dir)
	return err == nil && (!ok || free > needed)
}

// SyncDir makes the names in a directory durable.
func SyncDir(dir string) error { return atomicfile.SyncDir(dir) }

// Match returns the files in a directory whose names match a pattern. filepath.Glob would take characters of the directory for a pattern, too.
func Match(dir, pattern string) ([]string, error) {
	files, err := fs.Glob(os.DirFS(dir), pattern)
	for i, name := range files {
		files[i] = filepath.Join(dir, name)
	}
	return files, err
}

// RemoveIfThere removes a file. It is no error if there is none.
func RemoveIfThere(name string) error {
	if err := os.Remove(name); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
