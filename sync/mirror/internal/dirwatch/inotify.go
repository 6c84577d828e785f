package dirwatch

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/inotify"
)

// watches reports changes in directories, as the kernel's inotify does. Unlike packages for all systems it says when a program
// closes a file that it had open for writing: only then is the file complete.
type watches struct {
	f    *os.File
	mask uint32

	mu    sync.Mutex
	fd    int // of f; -1 when that is closed
	dirs  map[int]watched
	round int
}

// watched is a directory with a watch, and the round of looking in which it was last found.
type watched struct {
	path  string
	round int
}

// leavesPlace are the events by which a file, a link or a directory says that it is no longer at its path.
const leavesPlace = unix.IN_MOVE_SELF | unix.IN_DELETE_SELF

func newWatches(closes bool) (*watches, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, &fs.PathError{Op: "inotify", Path: "", Err: err}
	}
	w := &watches{f: os.NewFile(uintptr(fd), "inotify"), fd: fd, dirs: map[int]watched{}}
	w.mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO | unix.IN_MODIFY | unix.IN_ATTRIB |
		leavesPlace | unix.IN_ONLYDIR | unix.IN_DONT_FOLLOW | unix.IN_EXCL_UNLINK
	if closes {
		w.mask |= unix.IN_CLOSE_WRITE
	}
	return w, nil
}

func (w *watches) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_ = w.f.Close() // it was only read
	w.fd = -1
}

// add watches a directory. One that was renamed is watched under its new name from then on.
func (w *watches) add(dir string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, dir, w.mask)
	if w.fd < 0 || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil // the watch or the directory went in between
	}
	if err != nil {
		return &fs.PathError{Op: "watch", Path: dir, Err: err}
	}
	w.dirs[wd] = watched{dir, w.round}
	return nil
}

// has reports whether a directory is watched.
func (w *watches) has(dir string) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.dirs {
		if d.path == dir {
			return true
		}
	}
	return false
}

// addSelf asks for some events of a path itself, besides those that are watched already.
func (w *watches) addSelf(path string, events uint32) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := unix.InotifyAddWatch(w.fd, path, events|unix.IN_MASK_ADD)
	return err
}

// begin starts a new round, in which all directories are added again; end forgets those that were not, since they are elsewhere.
func (w *watches) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.round++
}

func (w *watches) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wd, d := range w.dirs {
		if d.round != w.round {
			_, _ = unix.InotifyRmWatch(w.fd, uint32(wd)) // it may be gone with its directory
			delete(w.dirs, wd)
		}
	}
}

// read calls fn for every event until the watch is closed, and with lost if the kernel has dropped some. Attrs is called when
// the attributes of a watched directory itself change, and touched for every event of anything that is watched itself. After a few
// events, read lets more gather for so long.
func (w *watches) read(gather time.Duration, fn func(path string, events uint32), attrs func(dir string), touched, lost func()) {
	buf := make([]byte, 64<<10)
	for {
		n, err := w.f.Read(buf)
		if err != nil {
			return
		}
		for event := range inotify.Events(buf[:n]) {
			w.mu.Lock()
			dir, known := w.dirs[event.Watch]
			if event.Mask&unix.IN_IGNORED != 0 {
				delete(w.dirs, event.Watch)
			}
			w.mu.Unlock()
			if event.Name == "" {
				touched()
			}
			switch {
			case event.Mask&unix.IN_Q_OVERFLOW != 0:
				lost()
			case known && event.Name != "":
				fn(filepath.Join(dir.path, event.Name), event.Mask)
			case known && event.Mask&unix.IN_ATTRIB != 0:
				attrs(dir.path)
			}
		}
		if n < len(buf)/2 {
			time.Sleep(gather)
		}
	}
}
