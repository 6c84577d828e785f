// Package mountpoint finds where file systems are mounted. Linux says so directly since 5.8. On earlier kernels, and where a
// sandbox forbids that call, it compares the mount IDs in /proc. Calls block as long as the file system does.
package mountpoint

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Of returns where the file system of a directory is mounted; empty: unknown. The path must be absolute and without links. For a path
// that does not exist it returns that of the nearest directory above it.
func Of(dir string) string { return find(dir, Is) }

func find(dir string, isTop func(fd int) (is, known bool)) string {
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		fd, err := unix.Open(dir, unix.O_PATH|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		is, known := isTop(fd)
		_ = unix.Close(fd) // it was only a name
		if !known {
			return ""
		}
		if is {
			break
		}
	}
	return dir
}

// Is reports whether an open directory is the top of a mount.
func Is(fd int) (is, known bool) {
	var x unix.Statx_t
	err := unix.Statx(fd, "", unix.AT_EMPTY_PATH, 0, &x)
	if err == nil && x.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT != 0 {
		return x.Attributes&unix.STATX_ATTR_MOUNT_ROOT != 0, true
	}
	return differsFromParent(fd)
}

// differsFromParent reports whether a directory lies in another mount than the one above it. Device numbers would miss bind mounts.
func differsFromParent(fd int) (differs, known bool) {
	parent, err := unix.Openat(fd, "..", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return false, false
	}
	defer unix.Close(parent) //nolint:errcheck // it was only a name
	own, above := mountID(fd), mountID(parent)
	if own == "" || above == "" {
		return false, false
	}
	return own != above, true
}

// mountID returns the ID of the mount that has an open file; empty: unknown.
func mountID(fd int) string {
	info, err := os.ReadFile("/proc/self/fdinfo/" + strconv.Itoa(fd))
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(info)) {
		if id, ok := strings.CutPrefix(line, "mnt_id:"); ok {
			return strings.TrimSpace(id)
		}
	}
	return ""
}
