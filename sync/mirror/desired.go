package mirror

import (
	"errors"
	"io/fs"
	"strings"
	"syscall"

	"syncagent/crdtstore/record"
)

// ours is the beginning of the names of everything that a mirror puts beside the files it mirrors.
const ours = ".syncagent"

// maxName is the longest name of a file in bytes, on the file systems that we know.
const maxName = 255

// want is what the source shows at a path.
type want struct {
	version record.Version
	mode    fs.FileMode // permission bits, resolved
	given   uint16      // as the source has them
	expires bool
	keeps   bool // mode is only a limit for that of the file on disk
}

// desired is everything that the source shows, by path relative to the prefix, without a leading slash. Every method that
// changes it calls dirty for the paths that have to be compared again.
//
// A path that has other paths below it cannot be a file. The directory wins, on every host, so that a write can remove one
// file but never a whole tree. Such a path counts as not wanted, and is reported.
type desired struct {
	prefix   string
	mode     fs.FileMode // of files that bring none
	filter   *Filter
	files    map[string]want
	below    map[string]int    // directory -> number of files in it and below
	shadowed set               // files that cannot be, since there are paths below them
	refused  map[string]string // path -> why no file can have this name
	expired  set               // paths that are gone, and had a time when they expire
}

func newDesired(prefix string, mode fs.FileMode, f *Filter) *desired {
	return &desired{
		prefix: prefix, mode: mode, filter: f,
		files: map[string]want{}, below: map[string]int{}, shadowed: set{}, refused: map[string]string{},
		expired: set{},
	}
}

// relative returns the path below the prefix, empty for the prefix itself.
func (w *desired) relative(path string) string { return record.Relative(w.prefix, path) }

// absolute undoes relative.
func (w *desired) absolute(rel string) string { return record.Join(w.prefix, rel) }

// put adds a file that the source shows. It ignores paths outside the prefix and in the reserved subtree.
func (w *desired) put(f File, dirty func(string)) {
	if !record.Covers(w.prefix, f.Path) || record.Reserved(f.Path) {
		return
	}
	rel := w.relative(f.Path)
	if why := checkName(rel); why != "" {
		w.refused[rel] = why
		return
	}
	if !w.filter.Takes(rel) {
		return
	}
	mode := fs.FileMode(f.Mode) & fs.ModePerm
	if mode == 0 {
		mode = w.mode
	}
	_, had := w.files[rel]
	w.files[rel] = want{f.Version, mode, f.Mode, !f.Expires.IsZero(), f.KeepsMode}
	dirty(rel)
	if !had {
		w.count(rel, 1, dirty)
	}
	w.updateShadowed(rel)
}

// remove removes a path that the source does not show any more.
func (w *desired) remove(path string, dirty func(string)) {
	if !record.Covers(w.prefix, path) {
		return
	}
	rel := w.relative(path)
	delete(w.refused, rel)
	f, had := w.files[rel]
	if !had {
		return
	}
	if f.expires {
		w.expired[rel] = true
	}
	delete(w.files, rel)
	delete(w.shadowed, rel)
	dirty(rel)
	w.count(rel, -1, dirty)
}

// count adds n to all directories above rel. Where the count leaves or reaches 0, a file with the directory's name is not
// wanted any more, or wanted again.
func (w *desired) count(rel string, n int, dirty func(string)) {
	for dir := parent(rel); dir != "."; dir = parent(dir) {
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

func (w *desired) updateShadowed(rel string) {
	if _, file := w.files[rel]; file && w.below[rel] > 0 {
		w.shadowed[rel] = true
	} else {
		delete(w.shadowed, rel)
	}
}

// has reports whether the source shows the relative path, or one below it.
func (w *desired) has(rel string) bool {
	_, file := w.files[rel]
	return file || w.below[rel] > 0
}

// at returns what is wanted at the relative path; false if no file is.
func (w *desired) at(rel string) (want, bool) {
	f, ok := w.files[rel]
	return f, ok && w.below[rel] == 0
}

// isDir reports whether files are wanted below the relative path.
func (w *desired) isDir(rel string) bool { return w.below[rel] > 0 }

// checkName returns why no file can have this relative path; empty: one can.
func checkName(rel string) string {
	if rel == "" {
		return "it is the prefix itself, which is the directory; mirror the prefix above it, and include only this name"
	}
	for seg := range strings.SplitSeq(rel, "/") {
		switch {
		case seg == "" || seg == "." || seg == "..":
			return "it has a segment that is no file name"
		case strings.HasPrefix(seg, ours):
			return "names that begin with " + ours + " are the mirror's own"
		case len(seg) > maxName:
			return "a segment is too long for a file name"
		case strings.ContainsRune(seg, 0):
			return "it contains a NUL byte"
		}
	}
	return ""
}

// set holds paths.
type set map[string]bool

// above reports whether a directory in which the path lies is in the set.
func (s set) above(path string) bool {
	for d := parent(path); d != "."; d = parent(d) {
		if s[d] {
			return true
		}
	}
	return false
}

// parent returns the directory of a relative path, "." for the root.
func parent(rel string) string {
	if i := strings.LastIndexByte(rel, '/'); i >= 0 {
		return rel[:i]
	}
	return "."
}

// name returns the last segment of a relative path.
func name(rel string) string { return rel[strings.LastIndexByte(rel, '/')+1:] }

// join puts a name below a relative directory.
func join(dir, name string) string {
	if dir == "." {
		return name
	}
	return dir + "/" + name
}

// first returns the first segment of a relative path.
func first(rel string) string {
	name, _, _ := strings.Cut(rel, "/")
	return name
}

// Reasons why a path cannot be reached or written. They are reported with the path.
var (
	errSymlink   = errors.New("a symbolic link is in the way")
	errFileInWay = errors.New("a file is in the way")
	errDirInWay  = errors.New("a directory is in the way")
	errNested    = errors.New("another mirror has its root here")
	errSwapped   = errors.New("it was replaced while we looked at it")
	errReserved  = errors.New("/.sys is reserved")
)

// isReason reports whether an error concerns one path, and may last until somebody changes the tree.
func isReason(err error) bool {
	for _, reason := range []error{errSymlink, errFileInWay, errDirInWay, errNested, errSwapped} {
		if errors.Is(err, reason) {
			return true
		}
	}
	return false
}

// cause describes an error of the file system for the operator who has to fix it.
func cause(err error) string {
	switch {
	case errors.Is(err, syscall.EBUSY):
		return "it is a mount point, and cannot be replaced"
	case errors.Is(err, syscall.EXDEV):
		return "it lies on another mount than the mirror's directory, and a change that is checked or rolled back cannot reach it"
	}
	var at *fs.PathError
	if errors.As(err, &at) { // its path is known, or a temporary one
		text := strings.Replace(err.Error(), at.Error(), at.Op+": "+at.Err.Error(), 1)
		text, _, _ = strings.Cut(text, "\n") // what follows is of cleaning up
		return text
	}
	return err.Error()
}

// isGeneral reports whether every further operation would fail as well: then the pass ends, and is repeated later. That is not
// so on a full or read-only disk: a smaller file may fit, and another directory may be writable.
func isGeneral(err error) bool {
	for _, no := range []syscall.Errno{syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM, syscall.ESTALE} {
		if errors.Is(err, no) {
			return true
		}
	}
	return false
}
