package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// disk holds a mirror's files and its journal. Tests replace it by one that crashes.
type disk interface {
	Lstat(path string) (fs.FileInfo, error)
	MkdirAll(path string, mode fs.FileMode) error
	Folder(path string) (folder, error) // opens a directory; links in its path are followed
	MountPoint(path string) string      // where the file system of the path is mounted; empty: unknown
}

// folder is an open directory. Every name is that of one of its entries. Only Open and Folder follow links, and only those
// that stay inside.
type folder interface {
	Stat() (fs.FileInfo, error)
	Lstat(name string) (fs.FileInfo, error)
	Entries() ([]fs.DirEntry, error)
	Open(name string, flag int, mode fs.FileMode) (file, error)
	OpenLocked(name string, flag int, mode fs.FileMode) (file, error) // ErrBusy: another process has the lock
	Folder(name string) (folder, error)
	Mkdir(name string, mode fs.FileMode) error
	Rename(name string, to folder, as string) error
	Exchange(name string, to folder, as string) error // swaps the two; errors.ErrUnsupported
	Link(name string, to folder, as string) error
	Symlink(target, name string) error
	Readlink(name string) (string, error)
	Remove(name string) error
	RemoveAll(name string) error
	// SetAttrs sets owner and mode of the directory; -1 leaves the owner or group. A setgid bit from the directory above
	// stays, so that what is made below belongs to the same group.
	SetAttrs(owner, group int, mode fs.FileMode) error
	Touch(name string, at time.Time) error // sets a modification time; "." is the directory itself
	Sync() error                           // makes the names in it durable
	Close() error
}

// file is an open file.
type file interface {
	io.ReadWriteCloser
	io.WriterAt
	Stat() (fs.FileInfo, error)
	Chown(uid, gid int) error
	Chmod(mode fs.FileMode) error
	Truncate(size int64) error
	Sync() error
}

// osDisk is the disk of this host.
//
// A mirror of one file (Options.File) shares its directory with files of others, and with other mirrors. So the names of its own
// files, which begin with ours, have a mark on disk. The rest of the package does not see the mark, nor the marked names of others.
type osDisk struct {
	mark string // what own names begin with in place of ours; empty: the directory is the mirror's alone
}

func newSharedDisk(file string) osDisk {
	sum := sha256.Sum256([]byte(file))
	return osDisk{ours + "." + hex.EncodeToString(sum[:4])}
}

// name returns the name on disk of one that the package uses.
func (d osDisk) name(entry string) string {
	if rest, own := strings.CutPrefix(entry, ours); own && d.mark != "" {
		return d.mark + rest
	}
	return entry
}

func (d osDisk) Lstat(path string) (fs.FileInfo, error) {
	return os.Lstat(filepath.Join(filepath.Dir(path), d.name(filepath.Base(path))))
}

func (osDisk) MkdirAll(path string, mode fs.FileMode) error { return os.MkdirAll(path, mode) }

func (d osDisk) Folder(path string) (folder, error) { return d.folder(os.OpenRoot(path)) }

func (d osDisk) folder(r *os.Root, err error) (folder, error) {
	if err != nil {
		return nil, err
	}
	return osFolder{r, d}, nil
}

type osFolder struct {
	root *os.Root
	disk osDisk
}

func (d osFolder) Stat() (fs.FileInfo, error)             { return d.root.Stat(".") }
func (d osFolder) Lstat(name string) (fs.FileInfo, error) { return d.root.Lstat(d.disk.name(name)) }
func (d osFolder) Readlink(name string) (string, error)   { return d.root.Readlink(d.disk.name(name)) }
func (d osFolder) Remove(name string) error               { return d.root.Remove(d.disk.name(name)) }
func (d osFolder) RemoveAll(name string) error            { return d.root.RemoveAll(d.disk.name(name)) }
func (d osFolder) Symlink(target, name string) error {
	return d.root.Symlink(target, d.disk.name(name))
}
func (d osFolder) Folder(name string) (folder, error) {
	return d.disk.folder(d.root.OpenRoot(d.disk.name(name)))
}
func (d osFolder) Close() error { return d.root.Close() }

func (d osFolder) Mkdir(name string, mode fs.FileMode) error {
	return d.root.Mkdir(d.disk.name(name), mode)
}

func (d osFolder) Touch(name string, at time.Time) error {
	return d.root.Chtimes(d.disk.name(name), at, at)
}

func (d osFolder) Open(name string, flag int, mode fs.FileMode) (file, error) {
	f, err := d.root.OpenFile(d.disk.name(name), flag, mode)
	if err != nil {
		return nil, err // no *os.File that is nil
	}
	return f, nil
}

func (d osFolder) OpenLocked(name string, flag int, mode fs.FileMode) (file, error) {
	f, err := d.Open(name, flag, mode)
	if err != nil {
		return nil, err
	}
	if err := flock(f.(*os.File)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

// Entries leaves out what belongs to other mirrors of single files.
func (d osFolder) Entries() (entries []fs.DirEntry, err error) {
	err = d.self(func(f *os.File) error {
		entries, err = f.ReadDir(-1)
		return err
	})
	if d.disk.mark == "" {
		return entries, err
	}
	seen := entries[:0]
	for _, e := range entries {
		if rest, own := strings.CutPrefix(e.Name(), d.disk.mark); own {
			seen = append(seen, ownEntry{e, ours + rest})
		} else if !strings.HasPrefix(e.Name(), ours) {
			seen = append(seen, e)
		}
	}
	return seen, err
}

// ownEntry is an entry under the name that the package uses.
type ownEntry struct {
	fs.DirEntry
	name string
}

func (e ownEntry) Name() string { return e.name }

func (d osFolder) Sync() error { return d.self((*os.File).Sync) }

func (d osFolder) SetAttrs(owner, group int, mode fs.FileMode) error {
	return d.self(func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		shared := info.Mode() & fs.ModeSetgid
		err = setAttrs(f, owner, group, mode|shared)
		if shared != 0 && errors.Is(err, fs.ErrPermission) {
			err = setModeByACL(f, mode)
		}
		return err
	})
}

// self calls fn with the directory as an open file.
func (d osFolder) self(fn func(*os.File) error) error {
	f, err := d.root.Open(".")
	if err != nil {
		return err
	}
	return errors.Join(fn(f), f.Close())
}

func (d osFolder) Rename(name string, to folder, as string) error {
	if to == folder(d) {
		return d.root.Rename(d.disk.name(name), d.disk.name(as))
	}
	return d.with(to, func(a, b int) error {
		if err := unix.Renameat(a, d.disk.name(name), b, d.disk.name(as)); err != nil {
			return &fs.PathError{Op: "rename", Path: as, Err: err}
		}
		return nil
	})
}

func (d osFolder) Exchange(name string, to folder, as string) error {
	return d.with(to, func(a, b int) error {
		err := unix.Renameat2(a, d.disk.name(name), b, d.disk.name(as), unix.RENAME_EXCHANGE)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) { // the file system, or the kernel, cannot
			return errors.ErrUnsupported
		}
		if err != nil {
			return &fs.PathError{Op: "exchange", Path: as, Err: err}
		}
		return nil
	})
}

func (d osFolder) Link(name string, to folder, as string) error {
	return d.with(to, func(a, b int) error {
		if err := unix.Linkat(a, d.disk.name(name), b, d.disk.name(as), 0); err != nil {
			return &fs.PathError{Op: "link", Path: as, Err: err}
		}
		return nil
	})
}

// with calls fn with the descriptors of two directories.
func (d osFolder) with(to folder, fn func(a, b int) error) error {
	return d.self(func(a *os.File) error {
		return to.(osFolder).self(func(b *os.File) error { return fn(int(a.Fd()), int(b.Fd())) })
	})
}

// flock takes an exclusive lock that ends with the process. ErrBusy: another process has it. It tries for half a second: if a
// process was killed while it started a command, the child may hold the lock until the command is loaded.
func flock(f *os.File) error {
	const tries, pause = 20, 25 * time.Millisecond
	for n := 1; ; n++ {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) {
			return err
		}
		if n == tries {
			return ErrBusy
		}
		time.Sleep(pause)
	}
}

// setAttrs sets the owner, then the mode of an open file or directory, since a change of owner may clear bits of the mode.
func setAttrs(f interface {
	Chown(uid, gid int) error
	Chmod(mode fs.FileMode) error
}, owner, group int, mode fs.FileMode,
) error {
	if owner >= 0 || group >= 0 {
		if err := f.Chown(owner, group); err != nil {
			return err
		}
	}
	return f.Chmod(mode)
}

// sameFile reports whether a and b are the same file.
func sameFile(a, b fs.FileInfo) bool {
	x, y := a.Sys().(*syscall.Stat_t), b.Sys().(*syscall.Stat_t)
	return x.Dev == y.Dev && x.Ino == y.Ino
}

// syncDir makes changes of a directory's names durable.
func syncDir(d disk, path string) error {
	dir, err := d.Folder(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// markedAbove returns the nearest directory above dir that is the root of a mirror, if there is one.
func markedAbove(d disk, dir string) string {
	for up := filepath.Dir(dir); up != dir; dir, up = up, filepath.Dir(up) {
		if _, err := d.Lstat(filepath.Join(up, markerName)); err == nil {
			return up
		}
	}
	return ""
}

// MountPoint returns where the file system of a path is mounted; empty: unknown. For a path that does not exist it returns
// that of the nearest directory above it.
func (osDisk) MountPoint(path string) string {
	for path = resolve(path); path != filepath.Dir(path); path = filepath.Dir(path) {
		var at unix.Statx_t
		if unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, 0, &at) != nil {
			continue
		}
		if at.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
			return ""
		}
		if at.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0 {
			break
		}
	}
	return path
}
