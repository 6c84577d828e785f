package dirwatch

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// An idle mirror looks only rarely whether its directory is still in place, and a template whether its files have changed. So that
// both still learn it soon, the Watch also covers these paths: it has an inotify instance already, and a user gets only 128.
// Some changes have no event, such as a mount over a path, or an edit by another client of NFS. The rare looks find these.

// WatchRoot reports whether Options.OnTouch is called from now on if the directory is moved, removed or replaced.
func (w *Watch) WatchRoot() bool {
	if w.inotify == nil || !w.inotify.has(w.o.Dir) {
		return false
	}
	w.watchWayTo(w.o.Dir)
	return true
}

// WatchFiles is WatchRoot for regular files anywhere on the host, and covers their content too.
func (w *Watch) WatchFiles(files []string) bool {
	if w.inotify == nil {
		return false
	}
	for _, file := range files {
		info, err := os.Stat(file)
		if err != nil || !info.Mode().IsRegular() || w.inotify.addSelf(file, leavesPlace|unix.IN_MODIFY|unix.IN_ATTRIB) != nil {
			return false
		}
		w.watchWayTo(file)
	}
	return true
}

// watchWayTo watches the directories and links in a path.
func (w *Watch) watchWayTo(path string) {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		_ = w.inotify.addSelf(path, leavesPlace|unix.IN_DONT_FOLLOW) // it needs the right to list a directory; the rare looks do not
	}
}

func (w *Watch) touched() {
	if w.o.OnTouch != nil {
		w.o.OnTouch()
	}
}
