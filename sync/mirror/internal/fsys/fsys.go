// Package fsys is the file system as a mirror uses it: open directories, and operations on single entries in them. OS is the real
// one; tests replace it by one that crashes or refuses. Every call may block on the disk, and OpenLocked waits up to half a second
// for a lock.
package fsys

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"syncagent/internal/sys/mountpoint"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/layout"
)

// FS holds the files and the journal of a mirror.
type FS interface {
	Lstat(path string) (fs.FileInfo, error)
	MkdirAll(path string, mode fs.FileMode) error
	OpenDir(path string) (Dir, error)         // follows the links in the path that package safepath allows
	MountPoint(path string) string            // where the file system of the path is mounted; empty: unknown
	ReadOnly(path string) bool                // a read-only mount forbids writing there
	MountsBelow(dir string) ([]string, error) // relative to dir, parents first
}

// Dir is an open directory. A name is always one of its own entries. Only Open and OpenDir follow links, and only links that stay
// inside.
type Dir interface {
	Stat() (fs.FileInfo, error)
	Lstat(name string) (fs.FileInfo, error)
	Entries() ([]fs.DirEntry, error)
	Open(name string, flag int, mode fs.FileMode) (File, error)
	OpenLocked(name string, flag int, mode fs.FileMode) (File, error) // ErrBusy: another process has the lock
	OpenDir(name string) (Dir, error)
	Mkdir(name string, mode fs.FileMode) error // the mode may have the sticky bit
	Rename(name string, to Dir, as string) error
	Exchange(name string, to Dir, as string) error // swaps the two; errors.ErrUnsupported
	Link(name string, to Dir, as string) error
	Symlink(target, name string) error
	Readlink(name string) (string, error)
	Remove(name string) error
	RemoveAll(name string) error
	// SetAttrs sets owner and mode of the directory; -1 leaves the owner or group. A setgid bit from the directory above
	// stays, so that what is made below belongs to the same group. A service that may not set that bit then cannot set the
	// sticky bit either, so give that to Mkdir too.
	SetAttrs(owner, group int, mode fs.FileMode) error
	Touch(name string, at time.Time) error // sets a modification time; "." is the directory itself
	Sync() error                           // makes the names in it durable
	Close() error
}

// File is an open file.
type File interface {
	io.ReadWriteCloser
	io.WriterAt
	Stat() (fs.FileInfo, error)
	Chown(uid, gid int) error
	Chmod(mode fs.FileMode) error
	Truncate(size int64) error
	Sync() error
}

// OS is the disk of this host.
//
// A mirror of one file (Options.File) shares its directory with files of others, and with other mirrors. So the names of its own
// files, which begin with layout.OwnPrefix, have a mark on disk. Callers do not see the mark, nor the marked names of others.
type OS struct {
	mark string // what own names begin with in place of layout.OwnPrefix; empty: the directory is the mirror's alone

	Work *stall.Timer // each operation on an open directory is a step of it; may be nil
}

// SharedOS returns the file system for a mirror of one file, which shares its directory. Without a file it is the plain one.
func SharedOS(file string) OS {
	if file == "" {
		return OS{}
	}
	sum := sha256.Sum256([]byte(file))
	return OS{mark: layout.SharedPrefix + hex.EncodeToString(sum[:4])}
}

// MarkerOf returns the name of the marker that the mirror of one file keeps beside that file.
func MarkerOf(file string) string { return SharedOS(file).NameOnDisk(layout.Marker) }

// Shared reports whether the directory is shared with other mirrors.
func (d OS) Shared() bool { return d.mark != "" }

// NameOnDisk returns the real name of an entry: own names get the mark.
func (d OS) NameOnDisk(entry string) string {
	if rest, own := strings.CutPrefix(entry, layout.OwnPrefix); own && d.mark != "" {
		return d.mark + rest
	}
	return entry
}

// Lstat implements FS.
func (d OS) Lstat(path string) (fs.FileInfo, error) {
	return os.Lstat(filepath.Join(filepath.Dir(path), d.NameOnDisk(filepath.Base(path))))
}

// MkdirAll implements FS.
func (OS) MkdirAll(path string, mode fs.FileMode) error { return safepath.MkdirAll(path, mode) }

// OpenDir implements FS.
func (d OS) OpenDir(path string) (Dir, error) { return d.folder(safepath.OpenRoot(path)) }

func (d OS) folder(r *os.Root, err error) (Dir, error) {
	if err != nil {
		return nil, err
	}
	return osDir{r, d, new(descriptor)}, nil
}

type osDir struct {
	root *os.Root
	disk OS
	fd   *descriptor
}

// descriptor is a directory as an open file, for the calls that os.Root does not have. It is opened for the first of them.
type descriptor struct {
	mu   sync.Mutex
	file *os.File
}

func (d osDir) descriptor() (int, error) {
	root := d.at()
	d.fd.mu.Lock()
	defer d.fd.mu.Unlock()
	if d.fd.file == nil {
		f, err := root.Open(".")
		if err != nil {
			return -1, err
		}
		d.fd.file = f
	}
	return int(d.fd.file.Fd()), nil
}

// WorkOf returns the OS.Work of a directory, for long reads of its files. It may be nil.
func WorkOf(d Dir) *stall.Timer {
	local, _ := d.(osDir)
	return local.disk.Work
}

// at returns the directory for one operation. That it begins shows that the one before has ended.
func (d osDir) at() *os.Root {
	d.disk.Work.Step()
	return d.root
}

func (d osDir) Stat() (fs.FileInfo, error) { return d.at().Stat(".") }

func (d osDir) Lstat(name string) (fs.FileInfo, error) { return d.at().Lstat(d.disk.NameOnDisk(name)) }

func (d osDir) Readlink(name string) (string, error) { return d.at().Readlink(d.disk.NameOnDisk(name)) }

func (d osDir) Remove(name string) error { return d.at().Remove(d.disk.NameOnDisk(name)) }

func (d osDir) RemoveAll(name string) error { return d.at().RemoveAll(d.disk.NameOnDisk(name)) }

func (d osDir) Symlink(target, name string) error {
	return d.at().Symlink(target, d.disk.NameOnDisk(name))
}

func (d osDir) OpenDir(name string) (Dir, error) {
	return d.disk.folder(d.at().OpenRoot(d.disk.NameOnDisk(name)))
}

func (d osDir) Close() error {
	d.fd.mu.Lock()
	defer d.fd.mu.Unlock()
	if d.fd.file != nil {
		_ = d.fd.file.Close() // opened for reading
		d.fd.file = nil
	}
	return d.root.Close()
}

func (d osDir) Mkdir(name string, mode fs.FileMode) error {
	if mode&fs.ModeSticky == 0 {
		return d.at().Mkdir(d.disk.NameOnDisk(name), mode)
	}
	fd, err := d.descriptor() // os.Root refuses that bit
	if err != nil {
		return err
	}
	if err := unix.Mkdirat(fd, d.disk.NameOnDisk(name), uint32(mode.Perm())|unix.S_ISVTX); err != nil {
		return &fs.PathError{Op: "mkdir", Path: name, Err: err}
	}
	return nil
}

func (d osDir) Touch(name string, at time.Time) error {
	return d.at().Chtimes(d.disk.NameOnDisk(name), at, at)
}

func (d osDir) Open(name string, flag int, mode fs.FileMode) (File, error) {
	f, err := d.at().OpenFile(d.disk.NameOnDisk(name), flag, mode)
	if err != nil {
		return nil, err // no *os.File that is nil
	}
	return f, nil
}

// Entries leaves out what belongs to other mirrors of single files.
func (d osDir) Entries() (entries []fs.DirEntry, err error) {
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
			seen = append(seen, ownEntry{e, layout.OwnPrefix + rest})
		} else if !strings.HasPrefix(e.Name(), layout.OwnPrefix) {
			seen = append(seen, e)
		}
	}
	return seen, err
}

// ownEntry is an entry under the name that callers use.
type ownEntry struct {
	fs.DirEntry
	name string
}

func (e ownEntry) Name() string { return e.name }

func (d osDir) Sync() error { return d.self((*os.File).Sync) }

func (d osDir) SetAttrs(owner, group int, mode fs.FileMode) error {
	return d.self(func(f *os.File) error {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		shared := info.Mode() & fs.ModeSetgid
		err = SetAttrs(f, owner, group, mode|shared)
		if shared != 0 && errors.Is(err, fs.ErrPermission) {
			err = setModeByACL(f, mode)
		}
		return err
	})
}

// self calls fn with the directory as an open file.
func (d osDir) self(fn func(*os.File) error) error {
	f, err := d.at().OpenFile(".", os.O_RDONLY|syscall.O_NONBLOCK, 0) // Go would set and clear the last flag: four calls
	if err != nil {
		return err
	}
	return errors.Join(fn(f), f.Close())
}

func (d osDir) Rename(name string, to Dir, as string) error {
	if to == Dir(d) {
		return d.at().Rename(d.disk.NameOnDisk(name), d.disk.NameOnDisk(as))
	}
	return d.with(to, func(a, b int) error {
		if err := unix.Renameat(a, d.disk.NameOnDisk(name), b, d.disk.NameOnDisk(as)); err != nil {
			return &fs.PathError{Op: "rename", Path: as, Err: err}
		}
		return nil
	})
}

func (d osDir) Exchange(name string, to Dir, as string) error {
	return d.with(to, func(a, b int) error {
		err := unix.Renameat2(a, d.disk.NameOnDisk(name), b, d.disk.NameOnDisk(as), unix.RENAME_EXCHANGE)
		if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) { // the file system, or the kernel, cannot
			return errors.ErrUnsupported
		}
		if err != nil {
			return &fs.PathError{Op: "exchange", Path: as, Err: err}
		}
		return nil
	})
}

func (d osDir) Link(name string, to Dir, as string) error {
	return d.with(to, func(a, b int) error {
		if err := unix.Linkat(a, d.disk.NameOnDisk(name), b, d.disk.NameOnDisk(as), 0); err != nil {
			return &fs.PathError{Op: "link", Path: as, Err: err}
		}
		return nil
	})
}

// with calls fn with the descriptors of two directories.
func (d osDir) with(to Dir, fn func(a, b int) error) error {
	a, err := d.descriptor()
	if err != nil {
		return err
	}
	b, err := to.(osDir).descriptor()
	if err != nil {
		return err
	}
	return fn(a, b)
}

// SetAttrs sets the owner, then the mode of an open file or directory, since a change of owner may clear bits of the mode.
func SetAttrs(f interface {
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

// SameFile reports whether a and b are the same file.
func SameFile(a, b fs.FileInfo) bool {
	x, y := a.Sys().(*syscall.Stat_t), b.Sys().(*syscall.Stat_t)
	return x.Dev == y.Dev && x.Ino == y.Ino
}

// OpenState opens a directory with journals. Root refuses one that another user can write: a forged journal or backup would make the
// mirror remove or install files of that user's choice. The open directory is checked, so replacing it afterwards gains nothing.
func OpenState(d FS, path string) (Dir, error) {
	dir, err := d.OpenDir(path)
	if err != nil || os.Geteuid() != 0 {
		return dir, err
	}
	info, err := dir.Stat()
	if err == nil && othersCanWrite(dir, info) {
		err = fmt.Errorf("other users than root can write the state directory %s: give it to root with mode 0700, or choose another one", path)
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// othersCanWrite reports whether others than root can write a directory.
func othersCanWrite(dir Dir, info fs.FileInfo) bool {
	stat := info.Sys().(*syscall.Stat_t)
	if stat.Uid != 0 || info.Mode()&0o002 != 0 {
		return true
	}
	return GroupCanWrite(dir, info)
}

// GroupCanWrite reports whether a group or an access control list lets others than the owner write a directory. As in package
// safepath, the group root is trusted: a umask of 002 lets it write.
func GroupCanWrite(dir Dir, info fs.FileInfo) bool {
	stat := info.Sys().(*syscall.Stat_t)
	if info.Mode()&0o020 == 0 {
		return false
	}
	f, err := dir.Open(".", os.O_RDONLY, 0)
	if err != nil {
		return true
	}
	defer f.Close() //nolint:errcheck // read only
	_, listed := ModeFromACL(f)
	return listed || stat.Gid != 0
}

// SyncDir makes changes of a directory's names durable.
func SyncDir(d FS, path string) error {
	dir, err := d.OpenDir(path)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// MountPoint returns where the file system of a path is mounted; empty: unknown. For a path that does not exist it returns
// that of the nearest directory above it.
func (OS) MountPoint(path string) string { return mountpoint.Of(Resolve(path)) }

// ReadOnly reports whether a read-only mount keeps this process from writing to a path.
func (OS) ReadOnly(path string) bool { return errors.Is(unix.Access(path, unix.W_OK), unix.EROFS) }

// Resolve makes a path absolute and follows the symbolic links in the part of it that exists.
func Resolve(path string) string {
	if absolute, err := filepath.Abs(path); err == nil { // it fails only without a working directory
		path = absolute
	}
	for head, tail := path, ""; ; {
		if found, err := filepath.EvalSymlinks(head); err == nil {
			return filepath.Join(found, tail)
		}
		if head == filepath.Dir(head) {
			return path
		}
		head, tail = filepath.Dir(head), filepath.Join(filepath.Base(head), tail)
	}
}

// Inode returns the inode number of a file.
func Inode(info fs.FileInfo) uint64 { return info.Sys().(*syscall.Stat_t).Ino }

// MountsBelow implements FS.
func (OS) MountsBelow(dir string) (mounts []string, err error) {
	all, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, err
	}
	dir = Resolve(dir) + "/"
	for _, mount := range all {
		if below, ok := strings.CutPrefix(mount.Mountpoint, dir); ok {
			mounts = append(mounts, below)
		}
	}
	slices.Sort(mounts)
	return slices.Compact(mounts), nil
}
