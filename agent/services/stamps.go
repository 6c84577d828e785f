//go:build linux && !client

package services

import (
	"path/filepath"

	"golang.org/x/sys/unix"
)

// stamps shows whether files have changed, without reading them.
//
// inotify would save the one system call for each file. But it misses a new mount and a changed link further up the path, and root has
// only 128 instances by default, which the services of the host need.
type stamps map[stamped]stamp

// stamped is a file or a directory.
type stamped struct {
	path       string
	onlyAccess bool // changes of its content do not count
}

// stamp is what the kernel says about a file. It is zero for one that cannot be reached.
type stamp struct {
	device, inode  uint64
	mode, uid, gid uint32
	changed        unix.Timespec // every write sets it, by a clock that may tick only once a second
}

func (f stamped) stamp() stamp {
	var info unix.Stat_t
	if unix.Stat(f.path, &info) != nil {
		return stamp{}
	}
	s := stamp{device: info.Dev, inode: info.Ino, mode: info.Mode, uid: info.Uid, gid: info.Gid}
	if !f.onlyAccess {
		s.changed = info.Ctim
	}
	return s
}

// add notes the present state of files, and the names in directories. They need not exist.
func (s stamps) add(paths ...string) {
	for _, path := range paths {
		f := stamped{path: path}
		s[f] = f.stamp()
	}
}

// addProtected is add for a path that goes to readProtected, which also asks who can change the directories above it.
func (s stamps) addProtected(path string) {
	s.add(path)
	resolved, _ := filepath.EvalSymlinks(path) // after an error, its own stamp is zero
	for _, dir := range []string{path, resolved} {
		for dir != filepath.Dir(dir) {
			dir = filepath.Dir(dir)
			f := stamped{path: dir, onlyAccess: true}
			s[f] = f.stamp()
		}
	}
}

// areCurrent reports whether all files are as they were noted.
func (s stamps) areCurrent() bool {
	for f, noted := range s {
		if f.stamp() != noted {
			return false
		}
	}
	return true
}
