package disk

import (
	"errors"
	"slices"
	"strings"
	"syscall"
)

// Errors that callers tell apart. They come wrapped, with what and where.
var (
	ErrCorrupt  = errors.New("stored data is damaged")
	ErrFull     = errors.New("disk is nearly full")
	ErrLocked   = errors.New("data directory is in use by another process")
	ErrLeftOpen = errors.New("what lies in the store's logs becomes tables at a later start")
)

// IsResourceError reports whether an error means that the host lacks something, such as descriptors, memory, space or the right to
// open a file. Such an error says nothing about the rows.
func IsResourceError(err error) bool {
	lacks := []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS,
		syscall.EACCES, syscall.EPERM, syscall.EFBIG, syscall.ENODEV, syscall.ESTALE}
	return slices.ContainsFunc(lacks, func(e syscall.Errno) bool { return causedBy(err, e) })
}

// causedBy reports whether err comes from a system call that failed with cause. badger quotes errors instead of wrapping
// them.
func causedBy(err error, cause syscall.Errno) bool {
	return errors.Is(err, cause) || strings.Contains(err.Error(), cause.Error())
}

// IsFull reports whether an error means that the disk has no space.
func IsFull(err error) bool { return errors.Is(err, ErrFull) || isFull(err) }
