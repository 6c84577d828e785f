package check

import (
	"encoding/binary"
	"path"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
)

// inotify collects what happens in some directories while a check runs. It misses events if a limit of the kernel is reached.
// The zero value watches nothing.
type inotify struct {
	fd   int
	dirs map[uint32]string // by watch descriptor; nil: there is no fd
}

// watchDirs watches directories, which are relative to root, for the events of a mask.
func watchDirs(root string, dirs layout.Set, mask uint32) inotify {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return inotify{}
	}
	w := inotify{fd: fd, dirs: map[uint32]string{}}
	for dir := range dirs {
		if watch, err := unix.InotifyAddWatch(fd, root+"/"+dir, mask); err == nil {
			w.dirs[uint32(watch)] = dir
		}
	}
	return w
}

func (w inotify) close() {
	if w.dirs != nil {
		go func() { _ = unix.Close(w.fd) }() // the kernel takes milliseconds, for which no change should wait
	}
}

// events returns the relative paths that have had an event since the last call. If events were lost, "." is among them.
func (w inotify) events() layout.Set {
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
	for at := 0; at < n; {
		dir := w.dirs[binary.NativeEndian.Uint32(queue[at:])] // the first field
		at += unix.SizeofInotifyEvent
		nameSize := int(binary.NativeEndian.Uint32(queue[at-4:])) // the last field
		name := unix.ByteSliceToString(queue[at : at+nameSize])
		paths[path.Join(".", dir, name)] = true
		at += nameSize
	}
	return paths
}
