package filter

import (
	"slices"
	"strings"
)

// Bounds returns relative paths that enclose the selection, for those who know of files and cannot see their names. All that is selected
// lies at or below one of only, unless that is empty. Nothing is selected at or below one of except; one that ends in a slash stands only
// for what is below it.
func (f *Filter) Bounds() (only, except []string) {
	for _, p := range f.include {
		dir, _ := plainStart(p)
		only = append(only, dir)
	}
	if slices.Contains(only, "") {
		only = nil
	}
	for _, p := range f.exclude {
		if p[0] == "**" { // it matches at the top, too
			p = p[1:]
		}
		switch dir, rest := plainStart(p); {
		case dir == "":
		case len(rest) == 0:
			except = append(except, dir)
		case len(rest) == 1 && (rest[0] == "**" || rest[0] == "*"):
			except = append(except, dir+"/")
		}
	}
	return only, except
}

// plainStart cuts a pattern before its first segment that is no plain name.
func plainStart(pattern []string) (dir string, rest []string) {
	n := slices.IndexFunc(pattern, func(segment string) bool { return strings.ContainsAny(segment, `*?[\`) })
	if n < 0 {
		n = len(pattern)
	}
	return strings.Join(pattern[:n], "/"), pattern[n:]
}
