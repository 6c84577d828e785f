// Package atomicfile names small state files, and writes them so that a crash or a power cut leaves the old content or the new one,
// never a part. Its functions block until the disk has the data.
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
	return write(anywhere{}, name, data, mode)
}

// WriteIn is Write for a file in an open directory, which nobody can redirect meanwhile.
func WriteIn(dir *os.Root, name string, data []byte, mode fs.FileMode) error {
	return write(dir, name, data, mode)
}

// place resolves the names of files.
type place interface {
	OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error)
	Rename(from, to string) error
	Remove(name string) error
}

// anywhere is the place of ordinary paths.
type anywhere struct{}

func (anywhere) OpenFile(name string, flag int, mode fs.FileMode) (*os.File, error) {
	return os.OpenFile(name, flag, mode)
}
func (anywhere) Rename(from, to string) error { return os.Rename(from, to) }
func (anywhere) Remove(name string) error     { return os.Remove(name) }

func write(in place, name string, data []byte, mode fs.FileMode) error {
	temp := name + ".new"
	// A file left by a crash may have another mode, and a link there must not be followed.
	if err := in.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := in.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		err = in.Rename(temp, name)
	}
	if err != nil {
		return errors.Join(err, in.Remove(temp))
	}
	return syncDir(in, filepath.Dir(name))
}

// SyncDir makes the creation, renaming and removal of files in a directory durable.
func SyncDir(dir string) error { return syncDir(anywhere{}, dir) }

func syncDir(in place, dir string) error {
	d, err := in.OpenFile(dir, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
