package mirror

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
)

// localWatch collects which paths changed on disk. It may miss some, which the periodic check finds.
type localWatch struct {
	m     *Mirror
	watch *dirWatch     // nil: there is none
	wake  chan struct{} // receives some time after a change
	run   sync.WaitGroup

	mu        sync.Mutex
	paths     set    // relative
	trees     bool   // directories went, with all that was in them
	lost      bool   // and others that are not known
	unwatched string // why changes in some directories are not seen; empty: all are, or the mirror pulls
	// writing has the files that a program has open for writing, with the time of its first change. Empty if the mirror pulls.
	writing map[string]time.Time

	pulls  bool // it holds a place in pullWatches
	pace   *rate.Limiter
	waking bool
}

// Mirrors that pull watch their directories too, so that a file that somebody changed is put right at once. They can do without:
// the periodic check finds the same. So they leave most of the kernel's inotify instances, 128 a user, to others.
const maxPullWatches = 32

// How soon a mirror that pulls looks at local changes: after pullWait, but after pullAtOnce times only once in pullPace.
const (
	pullWait   = 100 * time.Millisecond
	pullPace   = 10 * time.Second
	pullAtOnce = 10
)

var pullWatches = make(chan struct{}, maxPullWatches)

// watchLocal watches the directory.
func (s *session) watchLocal() *localWatch {
	w := &localWatch{m: s.m, wake: make(chan struct{}, 1), paths: set{}, writing: map[string]time.Time{}}
	s.local = w
	if s.m.sink == nil {
		select {
		case pullWatches <- struct{}{}:
			w.pulls, w.pace = true, rate.NewLimiter(rate.Every(pullPace), pullAtOnce)
		default:
			return w
		}
	}
	var err error
	w.watch, err = newDirWatch(s.m.sink != nil)
	if err != nil {
		w.missed(err)
	} else {
		w.rescan()
		w.run.Go(func() { w.watch.read(w.note, w.overflow) })
	}
	s.unwatched = w.unwatched
	return w
}

// rescan watches the whole directory. It tries again where it failed before, since the limit may have been raised.
func (w *localWatch) rescan() {
	if w.watch == nil {
		return
	}
	w.mu.Lock()
	w.unwatched = ""
	w.mu.Unlock()
	w.watch.begin()
	if err := w.add(w.m.o.Dir); err != nil {
		w.missed(err)
	}
	w.watch.end()
}

// missed records why the kernel does not report some changes, which the periodic check has to find.
func (w *localWatch) missed(err error) {
	if w.pulls {
		return
	}
	why := err.Error()
	switch {
	case errors.Is(err, syscall.ENOSPC): // inotify says so of its watches, not of a disk
		why = "the kernel has no more inotify watches: raise the sysctl fs.inotify.max_user_watches"
	case errors.Is(err, syscall.EMFILE):
		why = "the kernel has no more inotify instances: raise the sysctl fs.inotify.max_user_instances"
	}
	w.mu.Lock()
	changed := w.unwatched != why
	w.unwatched = why
	w.mu.Unlock()
	if changed {
		w.m.o.Log.Warn("some local changes are found by the periodic check only", "dir", w.m.o.Dir, "reason", why)
	}
}

func (w *localWatch) close() {
	if w.watch != nil {
		w.watch.close()
	}
	w.run.Wait()
	if w.pulls {
		<-pullWatches
	}
}

// add watches a directory and those below it, except what the mirror leaves out.
func (w *localWatch) add(dir string) error {
	if w.m.o.File != "" {
		return w.watch.add(dir)
	}
	return filepath.WalkDir(dir, func(p string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist), err == nil && !e.IsDir():
			return nil
		case err != nil:
			return err
		case p != w.m.o.Dir && !w.concerns(record.Relative(w.m.o.Dir, p), true):
			return fs.SkipDir
		}
		return w.watch.add(p)
	})
}

// concerns reports whether a change of the path may matter to the mirror. What the source has under a name that LeftOut names
// is left to the periodic check.
func (w *localWatch) concerns(rel string, dir bool) bool {
	switch {
	case checkName(rel) != "":
		return false
	case w.m.o.File != "":
		return rel == w.m.o.File
	case dir && w.m.filter.skipsDir(rel), !dir && !w.m.filter.Takes(rel):
		return false
	}
	return w.m.sink == nil || !w.m.filter.leavesOut(rel, dir)
}

// overflow has the mirror look at everything.
func (w *localWatch) overflow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.lost = true
	clear(w.writing)
	w.wakeLater()
}

// note records events of an entry of a directory.
func (w *localWatch) note(path string, events uint32) {
	rel := record.Relative(w.m.o.Dir, path)
	is := func(some uint32) bool { return events&some != 0 }
	dir, went := is(unix.IN_ISDIR), is(unix.IN_DELETE|unix.IN_MOVED_FROM)
	if !w.concerns(rel, dir) {
		return
	}
	var err error
	if dir && is(unix.IN_CREATE|unix.IN_MOVED_TO) {
		err = w.add(path)
		if err != nil {
			w.missed(err)
		}
	}
	empty := is(unix.IN_CREATE) && !dir && w.m.sink != nil && isEmptyFile(path) // mostly the program that made it is about to write
	w.mu.Lock()
	defer w.mu.Unlock()
	since, open := w.writing[rel]
	switch {
	case dir || w.m.sink == nil:
	case went, is(unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO): // it is complete, or gone
		delete(w.writing, rel)
	case open && is(unix.IN_MODIFY) && time.Since(since) > maxSettling:
		return // such as a log: only its end is news
	case !open && (is(unix.IN_MODIFY) || empty):
		w.writing[rel] = time.Now()
	}
	w.lost = w.lost || err != nil
	w.trees = w.trees || dir && went
	w.paths[rel] = true
	w.wakeLater()
}

func isEmptyFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() == 0
}

// wakeLater wakes the mirror once for what changes within a short time. A program that changes a file whenever a mirror that
// pulls puts it right, such as a command of a trigger, must not keep both busy: after some times in a row the mirror takes longer.
func (w *localWatch) wakeLater() {
	if w.waking {
		return
	}
	w.waking = true
	wait := min(w.m.settle, settleTime) // nothing is published before
	if w.pulls {
		wait = max(pullWait, w.pace.Reserve().Delay())
	}
	time.AfterFunc(wait, func() {
		w.mu.Lock()
		w.waking = false
		w.mu.Unlock()
		pause.Wake(w.wake)
	})
}

// openSince returns when a program began to write a file that it has still open; zero: none has.
func (w *localWatch) openSince(rel string) time.Time {
	if w == nil {
		return time.Time{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writing[rel]
}

// changed reports whether something changed since takeLocal.
func (w *localWatch) changed() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.paths) > 0 || w.lost
}

// takeLocal marks what changed on disk.
func (s *session) takeLocal() {
	w := s.local
	w.mu.Lock()
	paths, lost, trees := w.paths, w.lost, w.trees
	w.paths, w.lost, w.trees, s.unwatched = set{}, false, false, w.unwatched
	w.mu.Unlock()
	if lost {
		s.markAll()
		return
	}
	look := func(p string) {
		s.mark(p)
		delete(s.publisher.missing, p) // it may have been there meanwhile
		delete(s.publisher.special, p)
	}
	for p := range paths {
		look(p)
		if err := s.markBelow(p); err != nil {
			s.markAll() // the pass meets the error again
			return
		}
	}
	if !trees {
		return
	}
	s.j.eachFile(func(p string) { // a directory that went took its files along
		if paths.above(p) {
			look(p)
		}
	})
}

// dirWatch reports changes in directories, as the kernel's inotify does. Unlike packages for all systems it says when a program
// closes a file that it had open for writing: only then is the file complete.
type dirWatch struct {
	f    *os.File
	mask uint32

	mu    sync.Mutex
	fd    int // of f; -1 when that is closed
	dirs  map[uint32]watched
	round int
}

// watched is a directory with a watch, and the round of looking in which it was last found.
type watched struct {
	path  string
	round int
}

func newDirWatch(closes bool) (*dirWatch, error) {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return nil, &fs.PathError{Op: "inotify", Path: "", Err: err}
	}
	w := &dirWatch{f: os.NewFile(uintptr(fd), "inotify"), fd: fd, dirs: map[uint32]watched{}}
	w.mask = unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVED_FROM | unix.IN_MOVED_TO | unix.IN_MODIFY | unix.IN_ATTRIB |
		unix.IN_ONLYDIR | unix.IN_DONT_FOLLOW | unix.IN_EXCL_UNLINK
	if closes {
		w.mask |= unix.IN_CLOSE_WRITE
	}
	return w, nil
}

func (w *dirWatch) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	_ = w.f.Close() // it was only read
	w.fd = -1
}

// add watches a directory. One that was renamed is watched under its new name from then on.
func (w *dirWatch) add(dir string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	wd, err := unix.InotifyAddWatch(w.fd, dir, w.mask)
	if w.fd < 0 || errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR) {
		return nil // the watch or the directory went in between
	}
	if err != nil {
		return &fs.PathError{Op: "watch", Path: dir, Err: err}
	}
	w.dirs[uint32(wd)] = watched{dir, w.round}
	return nil
}

// begin starts a new round, in which all directories are added again; end forgets those that were not, since they are elsewhere.
func (w *dirWatch) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.round++
}

func (w *dirWatch) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for wd, d := range w.dirs {
		if d.round != w.round {
			_, _ = unix.InotifyRmWatch(w.fd, wd) // it may be gone with its directory
			delete(w.dirs, wd)
		}
	}
}

// read calls fn for every event until the watch is closed, and with lost if the kernel has dropped some.
func (w *dirWatch) read(fn func(path string, events uint32), lost func()) {
	buf := make([]byte, 64<<10)
	for {
		n, err := w.f.Read(buf)
		if err != nil {
			return
		}
		for b := buf[:n]; len(b) >= unix.SizeofInotifyEvent; {
			wd, mask := binary.NativeEndian.Uint32(b), binary.NativeEndian.Uint32(b[4:])
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
			entry := strings.TrimRight(string(b[unix.SizeofInotifyEvent:end]), "\x00")
			b = b[end:]
			w.mu.Lock()
			dir, known := w.dirs[wd]
			if mask&unix.IN_IGNORED != 0 {
				delete(w.dirs, wd)
			}
			w.mu.Unlock()
			switch {
			case mask&unix.IN_Q_OVERFLOW != 0:
				lost()
			case known && entry != "":
				fn(filepath.Join(dir.path, entry), mask)
			}
		}
	}
}
