package mirror

import (
	"context"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"syncagent/internal/filter"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// An upload may stall for an hour, and `generate > list` may compute as long before it writes. So a file that is open for writing is
// held back until it is closed. Other changes wait only while it settles; see push_quiet.go. A file of Options.AlwaysOpen is never
// closed, so it is held back only while it has lost its content and is still empty.

const (
	watchedFile = ".truncated" // has openFiles.watched

	// longOpen is how long a file is held back before that raises an alarm.
	longOpen = time.Minute

	// maxUnclosed is how long an unchanged file counts as open if only the watch says so. The watch sees no close after truncate(2),
	// `touch -c -m`, or a new hard link to an empty file.
	maxUnclosed = 2 * time.Hour

	whyOpen = "it is open for writing, and is published when it is closed; if its program never closes it, name it in always_open"
)

// openFiles finds the files that are held back. A nil one finds none.
type openFiles struct {
	site
	settler    *settler
	fetcher    *fetcher
	alwaysOpen *filter.Filter // nil: no file is
	saves      bool           // false in a preview
	unclosed   time.Duration  // see maxUnclosed

	held    map[string]openFile // by the last plan
	alarmed bool                // the last status has had an alarm

	// Without CAP_LEASE, the kernel does not say whether another user's file is open. Only the watch has seen that, and a new watch knows
	// nothing. So these maps have the modification times of such files by path. Each counts as open until it changes, the watch reports an
	// event, or maxUnclosed has passed.
	watched map[string]int64 // as of the last plan, less those with an event; nil: not loaded yet
	found   map[string]int64 // by the plan that is being made
	saved   map[string]int64 // in watchedFile
}

type openFile struct {
	since time.Time // at least since then it has not been published
	state plan.Fingerprint
}

// beginPlan returns the function for plan.Rules.StaysOpen.
func (f *openFiles) beginPlan() func(plan.Item) bool {
	if f == nil {
		return nil
	}
	if f.watched == nil {
		f.saved = recall[int64](f.state, watchedFile)
		f.watched = maps.Clone(f.saved)
	}
	f.found = map[string]int64{}
	return f.staysOpen
}

func (f *openFiles) staysOpen(i plan.Item) bool {
	if i.OnDisk.Kind != plan.Regular {
		return false
	}
	if f.isAlwaysOpen(i.Path) {
		hadContent := i.Base.Size > 0 || (!i.HasBase && i.HasDesired)
		return i.OnDisk.Size == 0 && hadContent && f.isOpen(i) && !i.RecentlyModified
	}
	_, wasHeld := f.held[i.Path]
	return f.isOpen(i) && (wasHeld || !i.RecentlyModified || i.Waited >= plan.MaxSettling)
}

func (f *openFiles) isAlwaysOpen(path string) bool {
	return f.alwaysOpen != nil && f.alwaysOpen.Takes(path)
}

func (f *openFiles) isOpen(i plan.Item) bool {
	open, byKernel := f.settler.isOpen(i.Path)
	if byKernel {
		return open
	}
	if time.Since(time.Unix(0, i.OnDisk.Fingerprint.ChangeTime)) > f.unclosed {
		return false
	}
	modified, wasOpen := f.watched[i.Path]
	if open || (wasOpen && modified == i.OnDisk.Fingerprint.ModTime) {
		f.found[i.Path] = i.OnDisk.Fingerprint.ModTime
		return true
	}
	return false
}

// endPlan takes the open files of a plan. They stay marked, so that every pass looks at them. In a single run they fail.
func (f *openFiles) endPlan(ctx context.Context, p *plan.Plan) error {
	if f == nil {
		return nil
	}
	f.watched = f.found
	if f.saves && !maps.Equal(f.found, f.saved) {
		f.saved = maps.Clone(f.found)
		remember(f.state, watchedFile, f.saved)
	}
	same, err := f.fetcher.SameContent(ctx, untracked(p.Open))
	if err != nil {
		return err
	}
	held := map[string]openFile{}
	for _, i := range p.Open {
		if same[i.Path] { // the publisher only adopts it
			p.Push = append(p.Push, i)
			continue
		}
		file, known := f.held[i.Path]
		if !known {
			unchangedFor := time.Since(time.Unix(0, i.OnDisk.Fingerprint.ChangeTime))
			file.since = time.Now().Add(-max(i.Waited, unchangedFor))
		}
		held[i.Path] = openFile{file.since, i.OnDisk.Fingerprint}
		if f.once {
			f.todo.setFailing(i.Path, whyOpen)
		}
	}
	f.held = held
	return nil
}

// touched notes an event at a path, which may be the close of its file.
func (f *openFiles) touched(path string) {
	if f != nil {
		delete(f.watched, path)
	}
}

// needPass reports whether the alarm is due, or an emptied file has content again. The watch ignores writes to a file that has been
// open for long.
func (f *openFiles) needPass() bool {
	if f == nil {
		return false
	}
	for path, file := range f.held {
		if file.state.Size > 0 {
			continue
		}
		info, err := f.disk.Lstat(filepath.Join(f.o.Dir, path))
		if err == nil && tree.FingerprintOf(info) != file.state {
			return true
		}
	}
	return !f.alarmed && f.waitsLong()
}

func (f *openFiles) waitsLong() bool {
	for _, file := range f.held {
		if time.Since(file.since) >= longOpen {
			return true
		}
	}
	return false
}

// alarm returns Status.StillOpen.
func (f *openFiles) alarm() string {
	if f == nil {
		return ""
	}
	f.alarmed = f.waitsLong()
	if !f.alarmed {
		return ""
	}
	return f.notes()[0]
}

func (f *openFiles) notes() []string {
	if f == nil || len(f.held) == 0 {
		return nil
	}
	paths := slices.Sorted(maps.Keys(f.held))
	note := fmt.Sprintf("a file that is open for writing is not published until it is closed: %s", nameSome(paths))
	if !slices.ContainsFunc(paths, func(path string) bool { return !f.isAlwaysOpen(path) }) {
		note = fmt.Sprintf("an emptied file that is open for writing is not published until it has content or is closed: %s", nameSome(paths))
	}
	if slices.ContainsFunc(paths, func(path string) bool { return f.watched[path] != 0 }) {
		note += "; if no program has it open any more, touch it"
	}
	return []string{note}
}
