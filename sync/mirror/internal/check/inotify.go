package check

import (
	"path"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/inotify"
	"syncagent/sync/mirror/internal/layout"
)

// dirEvents collects what happens in some directories while a check runs. It misses events if a limit of the kernel is reached.
// The zero value watches nothing.
type dirEvents struct {
	fd   int
	dirs map[int]string // by watch descriptor; nil: there is no fd
}

// watchDirs watches directories, which are relative to root, for the events of a mask.
func watchDirs(root string, dirs layout.Set, mask uint32) dirEvents {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return dirEvents{}
	}
	w := dirEvents{fd: fd, dirs: map[int]string{}}
	for dir := range dirs {
		if watch, err := unix.InotifyAddWatch(fd, root+"/"+dir, mask); err == nil {
			w.dirs[watch] = dir
		}
	}
	return w
}

// watches reports whether the kernel has accepted a number of directories.
func (w dirEvents) watches(dirs int) bool { return len(w.dirs) == dirs }

func (w dirEvents) close() {
	if w.dirs != nil {
		go func() { _ = unix.Close(w.fd) }() // the kernel takes milliseconds, for which no change should wait
	}
}

// events returns the relative paths that have had an event since the last call. If events were lost, "." is among them.
func (w dirEvents) events() layout.Set {
	if w.dirs == nil {
		return nil
	}
	size, _ := unix.IoctlGetUint32(w.fd, unix.TIOCINQ) // only what is queued now: in a busy directory the events never end
	queue := make([]byte, size)
	n, err := unix.Read(w.fd, queue)
	if err != nil {
		return nil
	}
	paths := layout.Set{}
	for event := range inotify.Events(queue[:n]) {
		paths[path.Join(".", w.dirs[event.Watch], event.Name)] = true
	}
	return paths
}
