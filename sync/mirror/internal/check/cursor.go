package check

import (
	"errors"
	"io/fs"
	"os"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
)

// cursor reaches the files below a root with one system call each: it keeps the directory of the last one open. It never follows a link
// at the end of a path.
type cursor struct {
	root *os.Root
	path string
	dir  *os.File // at path; may be nil
}

func (c *cursor) close() {
	if c.dir != nil {
		_ = c.dir.Close() // it only names a place
		c.dir = nil
	}
}

// at makes a system call with the open directory and the name of a file.
func (c *cursor) at(op, file string, call func(dir int, name string) (int, error)) (result int, err error) {
	if parent := layout.Parent(file); c.dir == nil || c.path != parent {
		c.close()
		c.path = parent
		c.dir, err = c.root.OpenFile(parent, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			return -1, err
		}
	}
	result, err = uninterrupted(func() (int, error) { return call(fd(c.dir), layout.Name(file)) })
	if err != nil {
		return -1, &fs.PathError{Op: op, Path: file, Err: err}
	}
	return result, nil
}

func (c *cursor) lstat(file string) (status unix.Stat_t, err error) {
	_, err = c.at("lstat", file, func(dir int, name string) (int, error) {
		return 0, unix.Fstatat(dir, name, &status, unix.AT_SYMLINK_NOFOLLOW)
	})
	return status, err
}

// open returns a file descriptor. A new file is private.
func (c *cursor) open(file string, flags int) (int, error) {
	return c.at("open", file, func(dir int, name string) (int, error) {
		return unix.Openat(dir, name, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	})
}

// mkdir makes a private directory.
func (c *cursor) mkdir(path string) error {
	_, err := c.at("mkdir", path, func(dir int, name string) (int, error) { return 0, unix.Mkdirat(dir, name, 0o700) })
	return err
}

func (c *cursor) setModified(file string, to unix.Timespec) error {
	_, err := c.at("utimes", file, func(dir int, name string) (int, error) {
		return 0, unix.UtimesNanoAt(dir, name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, to}, unix.AT_SYMLINK_NOFOLLOW)
	})
	return err
}

// uninterrupted repeats a system call that a signal has interrupted, as happens on FUSE and CIFS.
func uninterrupted(call func() (int, error)) (int, error) {
	for {
		result, err := call()
		if !errors.Is(err, unix.EINTR) {
			return result, err
		}
	}
}
