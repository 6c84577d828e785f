// Package safepath opens paths for a privileged process, so that no other user can lead it to a place of their choice. It also tells
// whether another user can change a file.
//
// Root and the user of the process are trusted. A symbolic link is controlled by its owner, and by anyone who can rename it. In every
// part of a path, a link that another user controls is followed only if it gives that user nothing new:
//   - it leads to something that this user owns, as the link "current" of a deployment does; or
//   - a trusted user made it, and it stays below the directory that holds it.
//
// A process without root and without capabilities follows all links, as the kernel does.
//
// Paths are walked by file descriptors, and what is opened is compared with what was walked, so there is no gap between check and use.
// Functions block as long as the file system does.
package safepath

import (
	"cmp"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// LinkError reports a link that is not followed.
type LinkError struct {
	Link   string // with all links before it resolved
	Target string // where it leads
	By     string // who controls it, such as "user 1000"
}

func (e *LinkError) Error() string {
	return fmt.Sprintf("%s is a link to %s, and %s could lead it anywhere: remove the link, or name the real path", e.Link, e.Target, e.By)
}

// Check returns a *LinkError if the path has a link that must not be followed. The path need not exist. The answer may be out of date
// at once: use it for early messages, and the other functions for access.
func Check(path string) error {
	w, err := walk(path, 0)
	if err != nil {
		return refusal(err)
	}
	return w.close()
}

// MkdirAll is os.MkdirAll that creates nothing behind a link that must not be followed.
func MkdirAll(dir string, mode fs.FileMode) error {
	w, err := walk(dir, mode|0o700)
	if err != nil {
		return err
	}
	defer w.close() //nolint:errcheck // it only names a place
	if !w.at.info.IsDir() {
		return &fs.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	}
	return nil
}

// OpenRoot is os.OpenRoot that follows no link that must not be followed.
func OpenRoot(dir string) (*os.Root, error) {
	w, err := walk(dir, 0)
	if err != nil {
		return nil, err
	}
	defer w.close() //nolint:errcheck // it only names a place
	if !w.at.info.IsDir() {
		return nil, &fs.PathError{Op: "open", Path: dir, Err: syscall.ENOTDIR}
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	if err := w.verify(root.Stat(".")); err != nil {
		_ = root.Close() // nothing was done with it
		return nil, err
	}
	return root, nil
}

// IsReadOnlyVolume reports whether a directory is the top of a read-only mount, whose mode lets nobody write. It is false if that
// cannot be found out.
func IsReadOnlyVolume(dir string) bool {
	w, err := walk(dir, 0)
	if err != nil {
		return false
	}
	defer w.close() //nolint:errcheck // it only names a place
	return w.at.isReadOnlyVolume()
}

// Readlink is os.Readlink for a caller that will create or replace the target. So it refuses every link of another user, whoever owns
// the target, and whether the process is privileged or not.
func Readlink(name string) (string, error) {
	w, err := walk(filepath.Dir(name), 0)
	if err != nil {
		return "", err
	}
	defer w.close() //nolint:errcheck // it only names a place
	base := filepath.Base(name)
	link, err := openPlace(w.at.fd(), base, filepath.Join(w.at.path, base), false)
	if err != nil {
		return "", &fs.PathError{Op: "readlink", Path: name, Err: err}
	}
	defer link.file.Close() //nolint:errcheck // it only names a place
	target, err := link.target()
	if err != nil {
		return "", &fs.PathError{Op: "readlink", Path: name, Err: err}
	}
	controller := link.untrustedOwner()
	if privileged() && !filepath.IsLocal(target) {
		controller = cmp.Or(controller, w.at.whoReplaces(link))
	}
	if controller != (user{}) {
		return "", &LinkError{Link: link.path, Target: absolute(w.at.path, target), By: controller.name}
	}
	return target, nil
}

// File is a regular file that is open for reading.
type File struct {
	*os.File
	// Real is its absolute path without links.
	Real string
	// Exposed says how another user can change the file or put another one in its place, such as "user 1000 owns /srv/app".
	// It is empty if only trusted users can.
	Exposed string
}

// Open opens a regular file for reading. It refuses everything else with ErrNotRegular, since a pipe would block.
func Open(name string) (File, error) {
	w, err := walk(name, 0)
	if err != nil {
		return File{}, err
	}
	defer w.close() //nolint:errcheck // it only names a place
	if !w.at.info.Mode().IsRegular() {
		return File{}, &fs.PathError{Op: "open", Path: name, Err: ErrNotRegular}
	}
	f, err := w.open(os.O_RDONLY | syscall.O_NONBLOCK)
	if err != nil {
		return File{}, err
	}
	return File{File: f, Real: w.at.path, Exposed: w.exposure()}, nil
}

// OpenDevice opens a device or a pipe for writing. It blocks until a pipe has a reader.
func OpenDevice(name string) (*os.File, error) {
	w, err := walk(name, 0)
	if err != nil {
		return nil, err
	}
	defer w.close() //nolint:errcheck // it only names a place
	if w.at.info.Mode().IsRegular() {
		return nil, &fs.PathError{Op: "open", Path: name, Err: ErrReplaced}
	}
	return w.open(os.O_WRONLY)
}
