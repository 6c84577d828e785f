package main

import (
	"crypto/ed25519"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"

	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/convert"
)

// keepMode stands for the mode, owner and group of the file that is there: an agent may be able to read it only by these.
const keepMode fs.FileMode = 0

// writeFile replaces a file as a whole and durably: a crash leaves the old content or the new one.
func writeFile(name string, content []byte, mode fs.FileMode) error {
	f, err := createFile(name, mode)
	if err == nil {
		_, err = f.Write(content)
		err = f.finish(err)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", name, convert.Reason(err))
	}
	return nil
}

// newFile is a file that gets its name when it is complete.
type newFile struct {
	*os.File
	name string // empty: what is written to is no regular file, and stays where it is
}

// ownOutput names the files that this process has open, such as /dev/stdout. They may be regular.
var ownOutput = regexp.MustCompile(`^(/dev/(stdout|stderr|fd/\d+)|/proc/self/fd/\d+)$`)

// createFile begins a file that replaces a regular one, or what a link leads to. Devices and pipes are written to.
func createFile(name string, mode fs.FileMode) (*newFile, error) {
	info, err := os.Stat(name)
	switch {
	case err != nil && (mode == keepMode || !errors.Is(err, fs.ErrNotExist)):
		return nil, err // also for a link that the kernel does not let this user follow
	case err == nil && info.IsDir():
		return nil, syscall.EISDIR
	case err == nil && (!info.Mode().IsRegular() || ownOutput.MatchString(name)):
		f, err := os.OpenFile(name, os.O_WRONLY|os.O_APPEND, 0)
		return &newFile{f, ""}, err
	}
	name = linked(name)
	f, err := os.CreateTemp(filepath.Dir(name), ".syncagent-new-*")
	if err != nil {
		return nil, err
	}
	if mode == keepMode {
		owner := info.Sys().(*syscall.Stat_t)
		mode, err = info.Mode().Perm(), f.Chown(int(owner.Uid), int(owner.Gid))
	}
	err = errors.Join(err, f.Chmod(mode))
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(f.Name()))
	}
	return &newFile{f, name}, nil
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

// finish syncs the file and gives it its name. After an error it removes the file.
func (f *newFile) finish(err error) error {
	if f.name == "" {
		return errors.Join(err, f.Close())
	}
	if err == nil {
		err = f.Sync()
	}
	err = errors.Join(err, f.Close())
	if err == nil {
		err = os.Rename(f.File.Name(), f.name)
	}
	if err != nil {
		_ = os.Remove(f.File.Name()) // it is incomplete
		return err
	}
	return keys.SyncDir(filepath.Dir(f.name))
}

// isFile reports whether there is a regular file of that name.
func isFile(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.Mode().IsRegular()
}

// present returns those of the files that exist.
func present(files ...string) []string {
	return slices.DeleteFunc(files, func(file string) bool {
		_, err := os.Lstat(file)
		return err != nil
	})
}

// loadOrCreateKey returns the key in file, and creates one if there is no such file.
func loadOrCreateKey(file string) (ed25519.PrivateKey, error) {
	key, err := keys.Load(file)
	if !errors.Is(err, fs.ErrNotExist) {
		return key, err
	}
	key, err = keys.Create(file)
	if err != nil {
		return nil, setupFailure("key file", file, err)
	}
	return key, nil
}

// umask returns the file mode creation mask of this process. The only way to read it is to set it, so it is read once.
var umask = sync.OnceValue(func() uint32 {
	mask := syscall.Umask(0o077)
	syscall.Umask(mask)
	return uint32(mask)
})
