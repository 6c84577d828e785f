// Package atomicfile writes small state files so that a crash or a power cut leaves the old content or the new one, never a part.
// Its functions block until the disk has the data.
package atomicfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
)

// Write replaces the file, or creates it. It writes name.new, syncs it, renames it and syncs the directory. The temporary name is
// fixed, so crashes leave at most one such file; in return, only one writer may use a name at a time.
func Write(name string, data []byte, mode fs.FileMode) error {
	temp := name + ".new"
	// A file left by a crash may have another mode, and a link there must not be followed.
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(temp, name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temp))
	}
	return SyncDir(filepath.Dir(name))
}

// SyncDir makes the creation, renaming and removal of files in a directory durable.
func SyncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
