package safepath

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"
)

// MaxLinks is how many links a path may have, as in Linux.
const MaxLinks = 40

var (
	// ErrNotRegular is wrapped when Open finds a directory, a pipe or a device.
	ErrNotRegular = errors.New("not a regular file")
	// ErrReplaced is wrapped when a path led elsewhere between its check and its use. A later attempt may succeed.
	ErrReplaced = errors.New("it was replaced while it was opened")
)

// place is a file, directory or link, held by a descriptor that allows no reading or writing.
type place struct {
	file *os.File
	info fs.FileInfo
	path string // absolute, without links
}

func (p place) fd() int { return int(p.file.Fd()) }

// target returns the text of a link.
func (p place) target() (string, error) {
	if p.info.Mode()&fs.ModeSymlink == 0 {
		return "", syscall.EINVAL
	}
	buffer := make([]byte, unix.PathMax)
	n, err := unix.Readlinkat(p.fd(), "", buffer)
	return string(buffer[:max(n, 0)]), err
}

// openPlace opens a name in a directory. A link is opened itself, unless follow is set.
func openPlace(dir int, name, path string, follow bool) (place, error) {
	flags := unix.O_PATH | unix.O_CLOEXEC
	if !follow {
		flags |= unix.O_NOFOLLOW
	}
	fd, err := unix.Openat(dir, name, flags, 0)
	for errors.Is(err, unix.EINTR) {
		fd, err = unix.Openat(dir, name, flags, 0)
	}
	if err != nil {
		return place{}, err
	}
	file := os.NewFile(uintptr(fd), path)
	info, err := file.Stat()
	if err != nil {
		return place{}, errors.Join(err, file.Close())
	}
	return place{file, info, path}, nil
}

// walker resolves a path one name at a time.
type walker struct {
	name    string // the path as it was given
	at      place
	links   int    // followed so far
	exposed string // the first way found by which another user can replace a part of the path
}

// walk resolves a path. With a mode, it creates the directories that are missing. The caller closes the result.
func walk(path string, create fs.FileMode) (*walker, error) {
	w := &walker{name: path}
	var err error
	if path == "" {
		err = syscall.ENOENT
	} else if filepath.IsAbs(path) {
		err = w.follow(path, create)
	} else {
		err = w.startInWorkingDir(path, create)
	}
	if err == nil {
		return w, nil
	}
	_ = w.close() // it only names a place
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return nil, &fs.PathError{Op: "open", Path: path, Err: errno}
	}
	return nil, err
}

// startInWorkingDir follows a relative path. The process holds its working directory open, so nobody can redirect that part.
func (w *walker) startInWorkingDir(path string, create fs.FileMode) error {
	dir, err := unix.Getwd()
	if err != nil {
		return err
	}
	if err := w.moveTo(openPlace(unix.AT_FDCWD, ".", dir, false)); err != nil {
		return err
	}
	return w.follow(path, create)
}

func (w *walker) moveTo(p place, err error) error {
	if err == nil {
		err = w.close()
		w.at = p
	}
	return err
}

func (w *walker) close() error {
	if w.at.file == nil {
		return nil
	}
	return w.at.file.Close()
}

// follow moves along a path, from the present place if it is relative.
func (w *walker) follow(path string, create fs.FileMode) error {
	if filepath.IsAbs(path) {
		if err := w.moveTo(openPlace(unix.AT_FDCWD, "/", "/", false)); err != nil {
			return err
		}
	}
	for name := range strings.SplitSeq(path, "/") {
		if name == "" || name == "." {
			continue
		}
		if err := w.step(name, create); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) step(name string, create fs.FileMode) error {
	path := filepath.Join(w.at.path, name)
	next, err := openPlace(w.at.fd(), name, path, false)
	if create != 0 && errors.Is(err, fs.ErrNotExist) {
		err = unix.Mkdirat(w.at.fd(), name, uint32(create.Perm()))
		if err == nil || errors.Is(err, fs.ErrExist) {
			next, err = openPlace(w.at.fd(), name, path, false)
		}
	}
	if err != nil {
		return err
	}
	replacer := w.at.whoReplaces(next)
	w.exposed = cmp.Or(w.exposed, replacer.how)
	if next.info.Mode()&fs.ModeSymlink == 0 {
		return w.moveTo(next, nil)
	}
	defer next.file.Close() //nolint:errcheck // it only names a place
	return w.followLink(next, replacer)
}

// followLink moves to the target of a link in the present directory, if the rules of the package allow it. Nothing is created on the way.
func (w *walker) followLink(link place, replacer user) error {
	w.links++
	if w.links > MaxLinks {
		return syscall.ELOOP
	}
	target, err := link.target()
	if err != nil {
		return err
	}
	dir := w.at.path
	if link.inProc() { // the text of a link such as /proc/self/fd/0 need not be a path
		err = w.moveTo(openPlace(w.at.fd(), filepath.Base(link.path), absolute(dir, target), true))
	} else {
		err = w.follow(target, 0)
	}
	if err != nil {
		return err
	}
	maker := link.untrustedOwner()
	controller := cmp.Or(maker, replacer)
	staysBelow := strings.HasPrefix(w.at.path+"/", strings.TrimSuffix(dir, "/")+"/")
	if controller == (user{}) || controller.owns(w.at) || maker == (user{}) && staysBelow || !privileged() {
		return nil
	}
	return &LinkError{Link: link.path, Target: w.at.path, By: controller.name}
}

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return path
	}
	return filepath.Join(dir, path)
}

// open opens the file that the walk reached.
func (w *walker) open(flag int) (*os.File, error) {
	f, err := os.OpenFile(w.name, flag|syscall.O_NOCTTY, 0)
	if err != nil {
		return nil, err
	}
	if err := w.verify(f.Stat()); err != nil {
		_ = f.Close() // nothing was read or written
		return nil, err
	}
	return f, nil
}

// verify returns an error unless what was opened by its path is the place that the walk reached.
func (w *walker) verify(opened fs.FileInfo, err error) error {
	if err == nil && !os.SameFile(w.at.info, opened) {
		return &fs.PathError{Op: "open", Path: w.name, Err: ErrReplaced}
	}
	return err
}

// exposure says how another user can change the place that was reached, or the way to it.
func (w *walker) exposure() string { return cmp.Or(w.at.whoWrites().how, w.exposed) }

// refusal returns err if it is a *LinkError, and nil otherwise.
func refusal(err error) error {
	if _, refused := errors.AsType[*LinkError](err); refused {
		return err
	}
	return nil
}
