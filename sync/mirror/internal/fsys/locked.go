package fsys

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/unix"
)

// The errors of WhyFixed for what chattr has set.
var (
	ErrImmutable    = errors.New("it is immutable or append-only: see lsattr")
	ErrImmutableDir = errors.New("its directory is immutable or append-only: see lsattr -d")
)

// WhyFixed returns why the kernel would refuse to replace or remove an entry, or to make it if it is missing. It changes nothing. It returns
// nil where the kernel or the file system cannot tell, so the operation itself may still fail.
func WhyFixed(d Dir, name string) error {
	local, ok := d.(osDir)
	if !ok {
		return nil
	}
	fd, err := local.descriptor()
	if err != nil {
		return nil //nolint:nilerr // the operation meets it too
	}
	const locked = unix.STATX_ATTR_IMMUTABLE | unix.STATX_ATTR_APPEND
	entry, exists := attributesAt(fd, local.disk.NameOnDisk(name))
	dir, _ := attributesAt(fd, ".")
	switch {
	case entry&locked != 0:
		return ErrImmutable
	case entry&unix.STATX_ATTR_MOUNT_ROOT != 0:
		return unix.EBUSY
	case dir&unix.STATX_ATTR_IMMUTABLE != 0, exists && dir&locked != 0:
		return ErrImmutableDir
	}
	err = unix.Faccessat2(fd, ".", unix.W_OK, unix.AT_EACCESS)
	if errors.Is(err, unix.EACCES) || errors.Is(err, unix.EROFS) { // any other error may be about the call itself
		return &fs.PathError{Op: "write to its directory", Path: name, Err: err}
	}
	return nil
}

// attributesAt returns the attributes of statx(2) for an entry.
func attributesAt(dir int, name string) (attributes uint64, found bool) {
	var info unix.Statx_t
	err := unix.Statx(dir, name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_STATX_DONT_SYNC, 0, &info)
	return info.Attributes, err == nil
}
