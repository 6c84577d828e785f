// Package atomicfile writes files so that a crash or a power cut leaves the old content or the new one, never a part. It also names
// small state files. Its functions block until the disk has the data.
package atomicfile

import (
	"cmp"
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

// Create writes a file that must not exist yet. It gets exactly this mode, whatever the umask is.
func Create(name string, data []byte, mode fs.FileMode) error {
	f, err := Begin(name)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return f.finish(cmp.Or(err, f.Chmod(mode)), renameIfFree)
}

// renameIfFree makes the new name by a hard link, which unlike a rename fails if the name is taken.
func renameIfFree(from, to string) error {
	if err := os.Link(from, to); err != nil {
		return err
	}
	return os.Remove(from)
}

// File has a temporary name until Finish gives it its real one.
type File struct {
	*os.File
	in         place
	temp, name string
}

// Begin starts a file with mode 0600 that will replace name. Its temporary name is random, so it suits directories of users.
func Begin(name string) (*File, error) {
	f, err := os.CreateTemp(filepath.Dir(name), ".syncagent-new-*")
	if err != nil {
		return nil, err
	}
	return &File{File: f, in: anywhere{}, temp: f.Name(), name: name}, nil
}

// Finish syncs and closes the file, and gives it its name. If err is not nil, it removes the file and returns err.
func (f *File) Finish(err error) error { return f.finish(err, f.in.Rename) }

func (f *File) finish(err error, rename func(from, to string) error) error {
	if err == nil {
		err = f.Sync()
	}
	err = cmp.Or(err, f.Close())
	if err == nil {
		err = rename(f.temp, f.name)
	}
	if err != nil {
		_ = f.in.Remove(f.temp) // the first error says more
		return err
	}
	return syncDir(f.in, filepath.Dir(f.name))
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
	opened, err := in.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	f := File{File: opened, in: in, temp: temp, name: name}
	_, err = f.Write(data)
	return f.Finish(err)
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
