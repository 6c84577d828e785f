package writing

import (
	"path/filepath"
	"sync"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/inotify"
)

// process has the only inotify instance of this package: a user may have no more than 128 of them.
var process events

// maxOpen bounds the names that events remembers.
const maxOpen = 10_000

// events knows which files were written and not closed since. It has no goroutine: the kernel keeps the events until the next
// question. If it had to drop some, all files count as closed. The zero value is ready, and safe for concurrent use.
type events struct {
	mu   sync.Mutex
	fd   int
	open map[entry]bool // nil: there is no instance yet
}

// entry is a name in a directory, which has the number of its watch.
type entry struct {
	dir  int
	name string
}

const (
	begins = unix.IN_MODIFY
	ends   = unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO | unix.IN_MOVED_FROM | unix.IN_DELETE
)

func (e *events) isOpen(path string) bool {
	fd, ok := e.instance()
	if !ok {
		return false
	}
	dir, err := unix.InotifyAddWatch(fd, filepath.Dir(path), begins|ends|unix.IN_EXCL_UNLINK) // it may hang, so it has no lock
	if err != nil {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.read()
	return e.open[entry{dir, filepath.Base(path)}]
}

func (e *events) instance() (fd int, ok bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.open != nil {
		return e.fd, true
	}
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return 0, false
	}
	e.fd, e.open = fd, map[entry]bool{}
	return fd, true
}

// read takes the events that wait.
func (e *events) read() {
	buffer := make([]byte, 16<<10)
	for {
		n, err := unix.Read(e.fd, buffer)
		if err != nil || n <= 0 {
			return
		}
		for event := range inotify.Events(buffer[:n]) {
			e.note(entry{event.Watch, event.Name}, event.Mask)
		}
	}
}

func (e *events) note(file entry, mask uint32) {
	switch {
	case mask&unix.IN_Q_OVERFLOW != 0:
		clear(e.open)
	case mask&ends != 0:
		delete(e.open, file)
	case mask&begins != 0 && len(e.open) < maxOpen:
		e.open[file] = true
	}
}
