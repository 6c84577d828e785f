package fsys

import (
	"errors"
	"io/fs"
	"slices"
	"strings"
	"syscall"
)

// Describe returns the text of a file system error for the operator, without temporary names.
func Describe(err error) string {
	switch {
	case errors.Is(err, syscall.EBUSY):
		return "it is a mount point, and cannot be replaced"
	case errors.Is(err, syscall.EXDEV):
		return "it lies on another mount than the mirror's directory, and a change that is checked or rolled back cannot reach it"
	}
	if at, ok := errors.AsType[*fs.PathError](err); ok { // its path is known, or a temporary one
		text := strings.Replace(err.Error(), at.Error(), at.Op+": "+at.Err.Error(), 1)
		text, _, _ = strings.Cut(text, "\n") // what follows is of cleaning up
		return text
	}
	return err.Error()
}

// AffectsAll reports whether every further operation would fail as well, so that the pass has to end. A full or read-only disk
// does not count: a smaller file may fit, and another directory may be writable.
func AffectsAll(err error) bool {
	general := []error{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ESTALE}
	return slices.ContainsFunc(general, func(e error) bool { return errors.Is(err, e) })
}

// ErrBusy is returned by OpenLocked if another process has the lock.
var ErrBusy = errors.New("another process is mirroring into this directory")
