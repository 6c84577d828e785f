package fsys

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

func (d osDir) OpenLocked(name string, flag int, mode fs.FileMode) (File, error) {
	f, err := d.Open(name, flag, mode)
	if err != nil {
		return nil, err
	}
	if err := flock(f.(*os.File)); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return lockedFile{f.(*os.File)}, nil
}

// lockedFile gives up its lock before it is closed. A command that is being started has a copy of every descriptor, and would keep it.
type lockedFile struct{ *os.File }

func (f lockedFile) Close() error {
	_ = unix.Flock(int(f.Fd()), unix.LOCK_UN) // else it ends with the last descriptor
	return f.File.Close()
}

// Locked reports whether a process has an entry open for writing with OpenLocked. If that cannot be found out, it assumes so.
//
// Anybody who can read a local file can lock it, so a lock alone proves nothing. NFS gives an exclusive lock only to writers.
func Locked(d Dir, name string) bool {
	f, err := d.Open(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return true
	}
	local, ok := f.(*os.File)
	if ok {
		f = lockedFile{local}
	}
	defer f.Close() //nolint:errcheck // read only; this ends our lock
	if !ok {
		return true
	}
	exclusive := unix.Flock(int(local.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
	return exclusive && mayHaveWriter(local)
}

const zfsMagic = 0x2fc12fc1

// localDisks are file systems whose writers all run on this host, by their number in statfs(2).
var localDisks = []uint32{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfsMagic,
	unix.TMPFS_MAGIC, unix.RAMFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
}

// mayHaveWriter is false only if no process has a file open for writing, in whatever container. The kernel then grants a read lease, to
// the owner of the file or with CAP_LEASE.
func mayHaveWriter(f *os.File) bool {
	var disk unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &disk) != nil || !slices.Contains(localDisks, uint32(disk.Type)) {
		return true
	}
	if _, err := unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_RDLCK); err != nil {
		return true
	}
	_, _ = unix.FcntlInt(f.Fd(), unix.F_SETLEASE, unix.F_UNLCK) // else it ends with the descriptor
	return false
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
