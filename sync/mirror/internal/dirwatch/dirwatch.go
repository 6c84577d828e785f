// Package dirwatch collects the paths that change below the directory of a mirror, with inotify. It may miss some, which the
// mirror's periodic check finds. Each Watch has one goroutine, which ends in Close. Start and Rescan walk the directory, and so
// does Take after an overflow; nothing else blocks.
package dirwatch

import (
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"golang.org/x/time/rate"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Options say what to watch.
type Options struct {
	Dir       string
	Off       bool                            // nothing is watched
	Flat      bool                            // subdirectories are not watched
	Publishes bool                            // the mirror puts local changes into its source: it needs all of them, and has to know which files are open
	Delay     time.Duration                   // from a change until Wake receives, if the mirror publishes
	Concerns  func(rel string, dir bool) bool // selects the files and directories; called by the watch's goroutine
	// OnTouch is called if the directory itself, its marker or a path of WatchRoot or WatchFiles may have changed. It must not block,
	// and may be nil.
	OnTouch func()
	Log     *slog.Logger
}

// Changes are the changes on disk since the last call of Take.
type Changes struct {
	Paths layout.Set // relative
	Trees bool       // directories went, with all that was in them
	Lost  bool       // unknown paths changed as well
}

// Watch collects the paths that change below a directory. Safe for concurrent use.
type Watch struct {
	o       Options
	inotify *watches      // nil: there is none
	wake    chan struct{} // receives some time after a change
	run     sync.WaitGroup

	rootMode fs.FileMode // as last seen; only the goroutine that reads events uses it

	mu        sync.Mutex
	changes   Changes
	unwatched string
	dropped   bool // the kernel has dropped events since the last Take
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

// pullGather is how long events gather for a mirror that pulls. Else each of its own calls for a new file would wake a thread.
const pullGather = 20 * time.Millisecond

var pullWatches = make(chan struct{}, maxPullWatches)

// Start starts a watch. If the kernel refuses it, the watch reports no changes, and Unwatched says why.
func Start(o Options) *Watch {
	w := &Watch{o: o, wake: make(chan struct{}, 1), changes: Changes{Paths: layout.Set{}}, writing: map[string]time.Time{}}
	if o.Off {
		return w
	}
	if !o.Publishes {
		select {
		case pullWatches <- struct{}{}:
			w.pulls, w.pace = true, rate.NewLimiter(rate.Every(pullPace), pullAtOnce)
		default:
			return w
		}
	}
	var err error
	w.inotify, err = newWatches(o.Publishes)
	if err != nil {
		w.missed(err)
	} else {
		w.Rescan()
		w.rootMode = modeOf(o.Dir)
		var gather time.Duration // a mirror that publishes must know at once which files are open
		if w.pulls {
			gather = pullGather
		}
		w.run.Go(func() { w.inotify.read(gather, w.note, w.noteAttrs, w.touched, w.overflow) })
	}
	return w
}

// Rescan watches the whole directory. It tries again where it failed before, since the limit may have been raised.
func (w *Watch) Rescan() {
	if w.inotify == nil {
		return
	}
	w.mu.Lock()
	w.unwatched = ""
	w.mu.Unlock()
	w.inotify.begin()
	if err := w.add(w.o.Dir); err != nil {
		w.missed(err)
	}
	w.inotify.end()
}

// missed records why the kernel does not report some changes, which the periodic check has to find.
func (w *Watch) missed(err error) {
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
		w.o.Log.Warn("some local changes are found by the periodic check only", "dir", w.o.Dir, "reason", why)
	}
}

// Close ends the watch and its goroutine.
func (w *Watch) Close() {
	if w.inotify != nil {
		w.inotify.close()
	}
	w.run.Wait()
	if w.pulls {
		<-pullWatches
	}
}

// add watches a directory and those below it, except what the mirror leaves out or may not read. The mirror reports the latter itself.
func (w *Watch) add(dir string) error {
	if w.o.Flat {
		return w.inotify.add(dir)
	}
	return filepath.WalkDir(dir, func(p string, e fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrPermission) && p != w.o.Dir:
			return fs.SkipDir
		case errors.Is(err, fs.ErrNotExist), err == nil && !e.IsDir():
			return nil
		case err != nil:
			return err
		case p != w.o.Dir && !w.o.Concerns(record.Relative(w.o.Dir, p), true):
			return fs.SkipDir
		}
		err = w.inotify.add(p)
		if errors.Is(err, fs.ErrPermission) && p != w.o.Dir {
			return fs.SkipDir
		}
		return err
	})
}

// overflow has the mirror look at everything.
func (w *Watch) overflow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changes.Lost = true
	w.dropped = true
	clear(w.writing)
	w.wakeLater()
}

// noteAttrs has a mirror that publishes look at everything after a chmod of the root, which decides who can read all files. Other
// directories are reported as entries of their parents.
func (w *Watch) noteAttrs(dir string) {
	if !w.o.Publishes || dir != w.o.Dir {
		return
	}
	mode := modeOf(dir)
	if mode == w.rootMode {
		return
	}
	w.rootMode = mode
	w.mu.Lock()
	defer w.mu.Unlock()
	w.changes.Lost = true
	w.wakeLater()
}

// modeOf returns the mode of a directory, or 0.
func modeOf(dir string) fs.FileMode {
	info, err := os.Stat(dir)
	if err != nil {
		return 0
	}
	return info.Mode()
}

// note records events of an entry of a directory.
func (w *Watch) note(path string, events uint32) {
	rel := record.Relative(w.o.Dir, path)
	is := func(some uint32) bool { return events&some != 0 }
	dir, went := is(unix.IN_ISDIR), is(unix.IN_DELETE|unix.IN_MOVED_FROM)
	if went && layout.IsMarker(rel) {
		w.touched()
	}
	if !w.o.Concerns(rel, dir) {
		return
	}
	var err error
	mayBeReadableNow := w.o.Publishes && is(unix.IN_ATTRIB)
	if dir && (is(unix.IN_CREATE|unix.IN_MOVED_TO) || mayBeReadableNow) {
		err = w.add(path)
		if err != nil {
			w.missed(err)
		}
	}
	empty := is(unix.IN_CREATE) && !dir && w.o.Publishes && isEmptyFile(path) // mostly the program that made it is about to write
	w.mu.Lock()
	defer w.mu.Unlock()
	since, open := w.writing[rel]
	switch {
	case dir || !w.o.Publishes:
	case went, is(unix.IN_CLOSE_WRITE | unix.IN_MOVED_TO): // it is complete, or gone
		delete(w.writing, rel)
	case open && is(unix.IN_MODIFY) && time.Since(since) > plan.MaxSettling:
		return // such as a log: only its end is news
	case !open && (is(unix.IN_MODIFY) || empty):
		w.writing[rel] = time.Now()
	}
	w.changes.Lost = w.changes.Lost || err != nil
	w.changes.Trees = w.changes.Trees || dir && went
	w.changes.Paths[rel] = true
	w.wakeLater()
}

func isEmptyFile(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().IsRegular() && info.Size() == 0
}

// wakeLater wakes the mirror once for what changes within a short time. A program that changes a file whenever a mirror that
// pulls puts it right, such as a command of a trigger, must not keep both busy: after some times in a row the mirror takes longer.
func (w *Watch) wakeLater() {
	if w.waking {
		return
	}
	w.waking = true
	wait := w.o.Delay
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

// OpenSince returns when a program began to write a file that it has still open; zero: none has.
func (w *Watch) OpenSince(rel string) time.Time {
	if w == nil {
		return time.Time{}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.writing[rel]
}

// Changed reports whether something changed since the last Take.
func (w *Watch) Changed() bool {
	if w == nil {
		return false
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.changes.Paths) > 0 || w.changes.Lost
}

// Take returns the changes, and begins to collect anew.
func (w *Watch) Take() Changes {
	w.mu.Lock()
	c, dropped := w.changes, w.dropped
	w.changes, w.dropped = Changes{Paths: layout.Set{}}, false
	w.mu.Unlock()
	if dropped { // new directories may be among those events
		w.Rescan()
	}
	return c
}

// Wake receives some time after a change.
func (w *Watch) Wake() <-chan struct{} { return w.wake }

// Unwatched returns why changes in some directories are not seen; empty: all are, or the mirror pulls.
func (w *Watch) Unwatched() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.unwatched
}
