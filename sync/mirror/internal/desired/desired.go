// Package desired has the state that the source of a mirror shows. It does no I/O, and is not safe for concurrent use.
package desired

import (
	"time"

	"syncagent/internal/filemode"
	"syncagent/internal/filter"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// State holds everything that the source shows, by relative path. Every method that changes it calls dirty for the paths
// that have to be compared again.
//
// A path that has other paths below it cannot be a file. The directory wins, on every host, so that a write can remove one
// file but never a whole tree. Such a path counts as not desired, and is reported.
type State struct {
	Prefix    string
	filter    *filter.Filter
	Files     map[string]plan.Desired
	below     map[string]int    // directory -> number of files in it and below
	Shadowed  layout.Set        // files that cannot be, since there are paths below them
	NoGroup   layout.Set        // files with a stored mode whose group may not read them
	Limited   layout.Set        // files whose stored mode lets more users read than the mirror's file_mode
	Refused   map[string]string // path -> why no file can have this name
	Spellings Spellings         // of files
}

// New returns an empty State.
func New(prefix string, f *filter.Filter) *State {
	return &State{
		Prefix: prefix, filter: f,
		Files: map[string]plan.Desired{}, below: map[string]int{}, Shadowed: layout.Set{}, Refused: map[string]string{},
		Spellings: Spellings{}, NoGroup: layout.Set{}, Limited: layout.Set{},
	}
}

// Clear removes everything, before the source is listed again.
func (w *State) Clear() { *w = *New(w.Prefix, w.filter) }

// Relative returns the path below the prefix, empty for the prefix itself.
func (w *State) Relative(path string) string { return record.Relative(w.Prefix, path) }

// Absolute undoes Relative.
func (w *State) Absolute(rel string) string { return record.Join(w.Prefix, rel) }

// Put adds a file that the source shows. It ignores paths outside the prefix and in the reserved subtree.
func (w *State) Put(path string, d plan.Desired, dirty func(string)) {
	if !record.Covers(w.Prefix, path) || record.Reserved(path) {
		return
	}
	rel := w.Relative(path)
	if rel != "" && !w.filter.Takes(rel) {
		return
	}
	if why := layout.CheckName(rel); why != "" {
		w.Refused[rel] = why
		return
	}
	w.Set(rel, d, dirty)
}

// Set is Put for a relative path that the mirror takes.
func (w *State) Set(rel string, d plan.Desired, dirty func(string)) {
	_, had := w.Files[rel]
	w.Files[rel] = d
	if d.SourceMode != 0 && d.Mode&0o040 == 0 {
		w.NoGroup[rel] = true
	} else {
		delete(w.NoGroup, rel)
	}
	if filemode.TakesRead(d.Setting, d.SourceMode) {
		w.Limited[rel] = true
	} else {
		delete(w.Limited, rel)
	}
	dirty(rel)
	if !had {
		w.count(rel, 1, dirty)
		w.Spellings.Add(rel)
	}
	w.updateShadowed(rel)
}

// Renew moves the expiry of a file that has a version. Nothing has to be compared again.
func (w *State) Renew(rel string, v record.Version, expires time.Time) {
	if d, ok := w.Files[rel]; ok && d.Version == v {
		d.Expires = expires
		w.Files[rel] = d
	}
}

// Remove removes a path that the source does not show any more.
func (w *State) Remove(path string, dirty func(string)) {
	if !record.Covers(w.Prefix, path) {
		return
	}
	rel := w.Relative(path)
	delete(w.Refused, rel)
	if _, had := w.Files[rel]; !had {
		return
	}
	delete(w.Files, rel)
	delete(w.NoGroup, rel)
	delete(w.Limited, rel)
	w.Spellings.Remove(rel)
	delete(w.Shadowed, rel)
	dirty(rel)
	w.count(rel, -1, dirty)
}

// count adds n to all directories above rel. Where the count leaves or reaches 0, a file with the directory's name is not
// wanted any more, or wanted again.
func (w *State) count(rel string, n int, dirty func(string)) {
	for dir := layout.Parent(rel); dir != "."; dir = layout.Parent(dir) {
		was := w.below[dir]
		w.below[dir] = was + n
		if was+n == 0 {
			delete(w.below, dir)
		}
		if was == 0 || was+n == 0 {
			dirty(dir)
			w.updateShadowed(dir)
		}
	}
}

func (w *State) updateShadowed(rel string) {
	if _, file := w.Files[rel]; file && w.below[rel] > 0 {
		w.Shadowed[rel] = true
	} else {
		delete(w.Shadowed, rel)
	}
}

// Has reports whether the source shows the relative path, or one below it.
func (w *State) Has(rel string) bool {
	_, file := w.Files[rel]
	return file || w.below[rel] > 0
}

// At returns what is wanted at the relative path; false if no file is.
func (w *State) At(rel string) (plan.Desired, bool) {
	f, ok := w.Files[rel]
	return f, ok && w.below[rel] == 0
}

// IsFile reports whether a file is wanted at the relative path.
func (w *State) IsFile(rel string) bool { return w.Has(rel) && !w.IsDir(rel) }

// IsDir reports whether files are wanted below the relative path.
func (w *State) IsDir(rel string) bool { return w.below[rel] > 0 }
