// Package layout has the relative paths of a mirror and the names of its own files. Paths use slashes, and "." is the root. The
// names are part of the format on disk: mirrors of earlier releases left them. It does no I/O.
package layout

import "strings"

// maxName is the longest name of a file in bytes, on the file systems that we know.
const maxName = 255

// PrefixIsValue says why the value at the prefix of a directory has no file.
const PrefixIsValue = "it is the prefix itself, which is the directory; for a single file, use the setting `file` in place of `dir`"

// CheckName returns why no file can have this relative path; "" if one can.
func CheckName(rel string) string {
	if rel == "" {
		return PrefixIsValue
	}
	for seg := range strings.SplitSeq(rel, "/") {
		switch {
		case seg == "" || seg == "." || seg == "..":
			return "it has a segment that is no file name"
		case strings.HasPrefix(seg, OwnPrefix):
			return "names that begin with " + OwnPrefix + " are the mirror's own"
		case len(seg) > maxName:
			return "a segment is too long for a file name"
		case strings.ContainsRune(seg, 0):
			return "it contains a NUL byte"
		}
	}
	return ""
}

// Set holds paths.
type Set map[string]bool

// NewSet returns a set of paths.
func NewSet(paths ...string) Set {
	s := make(Set, len(paths))
	for _, path := range paths {
		s[path] = true
	}
	return s
}

// HasAncestorOf reports whether the set has a directory above the path.
func (s Set) HasAncestorOf(path string) bool {
	for d := Parent(path); d != "."; d = Parent(d) {
		if s[d] {
			return true
		}
	}
	return false
}

// Covers reports whether the set has the path or a directory above it.
func (s Set) Covers(path string) bool { return len(s) > 0 && (s[path] || s.HasAncestorOf(path)) }

// Parent returns the directory of a relative path, "." for the root.
func Parent(rel string) string {
	if dir, _, found := strings.CutLast(rel, "/"); found {
		return dir
	}
	return "."
}

// Name returns the last segment of a relative path.
func Name(rel string) string { return rel[strings.LastIndexByte(rel, '/')+1:] }

// Join puts a name below a relative directory.
func Join(dir, name string) string {
	if dir == "." {
		return name
	}
	return dir + "/" + name
}

// First returns the first segment of a relative path.
func First(rel string) string {
	name, _, _ := strings.Cut(rel, "/")
	return name
}
