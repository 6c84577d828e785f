package fsys

import (
	"errors"
	"io/fs"
	"os"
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

// Locked reports whether a process has an entry open with OpenLocked. If that cannot be found out, it assumes so.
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
	return !ok || unix.Flock(int(local.Fd()), unix.LOCK_SH|unix.LOCK_NB) != nil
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
