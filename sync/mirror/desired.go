package mirror

import (
	"cmp"
	"io/fs"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/filter"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/twins"
)

// desiredFiles holds everything that the source shows, by relative path. Every method that changes it calls dirty for the paths
// that have to be compared again.
//
// A path that has other paths below it cannot be a file. The directory wins, on every host, so that a write can remove one
// file but never a whole tree. Such a path counts as not desired, and is reported.
type desiredFiles struct {
	prefix    string
	mode      fs.FileMode // of files that bring none
	filter    *filter.Filter
	files     map[string]plan.Desired
	below     map[string]int    // directory -> number of files in it and below
	shadowed  layout.Set        // files that cannot be, since there are paths below them
	refused   map[string]string // path -> why no file can have this name
	spellings twins.Spellings   // of files
}

func newDesiredFiles(prefix string, mode fs.FileMode, f *filter.Filter) *desiredFiles {
	return &desiredFiles{
		prefix: prefix, mode: mode, filter: f,
		files: map[string]plan.Desired{}, below: map[string]int{}, shadowed: layout.Set{}, refused: map[string]string{},
		spellings: twins.Spellings{},
	}
}

// relative returns the path below the prefix, empty for the prefix itself.
func (w *desiredFiles) relative(path string) string { return record.Relative(w.prefix, path) }

// absolute undoes relative.
func (w *desiredFiles) absolute(rel string) string { return record.Join(w.prefix, rel) }

// put adds a file that the source shows. It ignores paths outside the prefix and in the reserved subtree.
func (w *desiredFiles) put(f File, dirty func(string)) {
	if !record.Covers(w.prefix, f.Path) || record.Reserved(f.Path) {
		return
	}
	rel := w.relative(f.Path)
	if rel != "" && !w.filter.Takes(rel) {
		return
	}
	if why := layout.CheckName(rel); why != "" {
		w.refused[rel] = why
		return
	}
	w.set(rel, w.of(f), dirty)
}

// set is put for a relative path that the mirror takes.
func (w *desiredFiles) set(rel string, d plan.Desired, dirty func(string)) {
	_, had := w.files[rel]
	w.files[rel] = d
	dirty(rel)
	if !had {
		w.count(rel, 1, dirty)
		w.spellings.Add(rel)
	}
	w.updateShadowed(rel)
}

// of returns what is desired of a file that the source has.
func (w *desiredFiles) of(f File) plan.Desired {
	return plan.Desired{
		Version: f.Version, Mode: cmp.Or(fs.FileMode(f.Mode)&fs.ModePerm, w.mode), SourceMode: f.Mode, Expires: f.Expires, KeepsMode: f.KeepsMode,
		MadeOf: f.MadeOf,
	}
}

// remove removes a path that the source does not show any more.
func (w *desiredFiles) remove(path string, dirty func(string)) {
	if !record.Covers(w.prefix, path) {
		return
	}
	rel := w.relative(path)
	delete(w.refused, rel)
	if _, had := w.files[rel]; !had {
		return
	}
	delete(w.files, rel)
	w.spellings.Remove(rel)
	delete(w.shadowed, rel)
	dirty(rel)
	w.count(rel, -1, dirty)
}

// count adds n to all directories above rel. Where the count leaves or reaches 0, a file with the directory's name is not
// wanted any more, or wanted again.
func (w *desiredFiles) count(rel string, n int, dirty func(string)) {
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

func (w *desiredFiles) updateShadowed(rel string) {
	if _, file := w.files[rel]; file && w.below[rel] > 0 {
		w.shadowed[rel] = true
	} else {
		delete(w.shadowed, rel)
	}
}

// has reports whether the source shows the relative path, or one below it.
func (w *desiredFiles) has(rel string) bool {
	_, file := w.files[rel]
	return file || w.below[rel] > 0
}

// at returns what is wanted at the relative path; false if no file is.
func (w *desiredFiles) at(rel string) (plan.Desired, bool) {
	f, ok := w.files[rel]
	return f, ok && w.below[rel] == 0
}

// isDir reports whether files are wanted below the relative path.
func (w *desiredFiles) isDir(rel string) bool { return w.below[rel] > 0 }
