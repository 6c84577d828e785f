// Package writing finds out whether a program has a file open for writing, so that a reader does not take half of it.
//
// The kernel says so for files of the own user, and to a process with CAP_LEASE: see ByLease. For other files, Open follows the
// changes in their directory.
package writing

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// ByLease reports whether a file, which the caller has opened for reading, is open for writing anywhere. The kernel grants a lease for
// reading only if it is not. Network file systems refuse leases for other reasons.
func ByLease(f *os.File) (open, known bool) {
	if !IsLocal(f) {
		return false, false
	}
	fd := f.Fd()
	_, err := unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		_, err = unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK)
		return false, err == nil
	}
	return true, errors.Is(err, unix.EAGAIN)
}

// IsLocal reports whether a file is known to be on neither NFS nor SMB.
func IsLocal(f *os.File) bool {
	var at unix.Statfs_t
	if unix.Fstatfs(int(f.Fd()), &at) != nil {
		return false
	}
	switch uint32(at.Type) {
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return false
	}
	return true
}

// Open is ByLease for a process that reads a file again and again. Where it gets no lease, it knows of the programs that have written
// to the file since its first call for that directory. The path is that of f, absolute and without links.
func Open(f *os.File, path string) bool {
	if open, known := ByLease(f); known {
		return open
	}
	return process.isOpen(path)
}
