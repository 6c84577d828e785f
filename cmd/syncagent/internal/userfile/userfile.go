package userfile

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"syncagent/internal/filemode"
	"syncagent/internal/sys/atomicfile"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/text/lazyregexp"
)

// KeepMode is the mode that keeps the mode, owner and group of the existing file. An agent may need them to read it.
const KeepMode fs.FileMode = 0

// Write replaces a file as a whole and durably: a crash leaves the old content or the new one.
func Write(name string, content []byte, mode fs.FileMode) error {
	f, err := Create(name, mode)
	if err == nil {
		_, err = f.Write(content)
		err = f.Finish(err)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, ioerr.Reason(err))
	}
	return nil
}

// File is a file under a temporary name, until Finish gives it its real one.
type File struct {
	*os.File
	// Both are unset for a device or pipe, which is written in place.
	name    string
	pending *atomicfile.File
}

// ownOutput names the files that this process has open, such as /dev/stdout. They may be regular.
var ownOutput = lazyregexp.New(`^(/dev/(stdout|stderr|fd/\d+)|/proc/self/fd/\d+)$`)

// Create starts a file that will replace a regular file or the target of a link. It opens devices and pipes directly.
func Create(name string, mode fs.FileMode) (*File, error) {
	info, err := os.Stat(name)
	switch {
	case err != nil && (mode == KeepMode || !errors.Is(err, fs.ErrNotExist)):
		return nil, err // also for a link that the kernel does not let this user follow
	case err == nil && info.IsDir():
		return nil, syscall.EISDIR
	case err == nil && (!info.Mode().IsRegular() || ownOutput().MatchString(name)):
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
		return &File{File: f}, err
	}
	name = linked(name)
	f, err := atomicfile.Begin(name)
	if err != nil {
		return nil, err
	}
	if mode == KeepMode {
		owner := info.Sys().(*syscall.Stat_t)
		mode, err = info.Mode().Perm(), f.Chown(int(owner.Uid), int(owner.Gid))
	}
	err = errors.Join(err, f.Chmod(mode))
	if err != nil {
		return nil, f.Finish(err)
	}
	return &File{File: f.File, name: name, pending: f}, nil
}

// linked returns the file that a link leads to, which need not exist.
func linked(name string) string {
	for target, err := os.Readlink(name); err == nil; target, err = os.Readlink(name) {
		if !filepath.IsAbs(target) {
			target = filepath.Join(filepath.Dir(name), target)
		}
		name = target
	}
	return name
}

// IsTemporary reports whether the file has a temporary name until Finish. A device or pipe has none.
func (f *File) IsTemporary() bool { return f.name != "" }

// Replaces reports whether Finish will replace a file that exists.
func (f *File) Replaces() bool { return f.name != "" && IsRegular(f.name) }

// KeepAccess gives the file the owner, group and mode of the one that it replaces, if this user may do that. With secret, a public mode
// is not kept.
func (f *File) KeepAccess(secret bool) {
	info, err := os.Stat(f.name)
	if err != nil {
		return
	}
	dir, err := os.Stat(filepath.Dir(f.name))
	if err != nil || dir.Mode()&0o002 != 0 {
		return // in a directory such as /tmp, anybody may have made the file to get the new content
	}
	owner := info.Sys().(*syscall.Stat_t)
	sameGroup := f.Chown(int(owner.Uid), int(owner.Gid)) == nil || f.Chown(-1, int(owner.Gid)) == nil // otherwise it is like a new file
	_, err = unix.Getxattr(f.name, "system.posix_acl_access", nil)
	hasACL, mode := err == nil, info.Mode().Perm()
	if secret && !filemode.KeepsOthersOut(mode) {
		return
	}
	if !sameGroup || hasACL { // the bits of the group were meant for other users
		mode &= 0o707 | (mode&0o007)<<3
	}
	_ = f.Chmod(mode) // otherwise it stays private
}

// Erases reports whether Finish would replace a file that has content by another content. It is for small files.
func (f *File) Erases() bool {
	old, err := os.Stat(f.name)
	if err != nil || old.Size() == 0 {
		return false
	}
	written, err := os.ReadFile(f.File.Name())
	if err != nil || int64(len(written)) != old.Size() {
		return true
	}
	content, err := os.ReadFile(f.name)
	return err != nil || !bytes.Equal(content, written)
}

// Finish syncs the file and gives it its name. If err is not nil, it removes the file and returns err.
func (f *File) Finish(err error) error {
	if f.name == "" {
		return errors.Join(err, f.Close())
	}
	return f.pending.Finish(err)
}

// IsRegular reports whether there is a regular file of that name.
func IsRegular(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// ExpandHome replaces a ~ at the beginning of a file's name by the caller's home directory.
func ExpandHome(name string) string {
	below, ok := strings.CutPrefix(name, "~/")
	home, err := os.UserHomeDir()
	if !ok || err != nil {
		return name
	}
	return filepath.Join(home, below)
}

// StateHome returns $XDG_STATE_HOME, or ~/.local/state.
func StateHome() (string, error) {
	if dir := os.Getenv("XDG_STATE_HOME"); filepath.IsAbs(dir) {
		return dir, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", err
	}
	return filepath.Join(home, ".local", "state"), nil
}
