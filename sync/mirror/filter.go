package mirror

import "syncagent/internal/filter"

// Filter selects the paths that a mirror looks at. Other programs read a directory with it as a mirror would: Takes reports whether
// the patterns select a relative path, and Names whether they ask for one that LeftOut leaves out.
//
// Patterns are matched by segments, as path.Match does, and "**" matches any number of segments. A pattern without a slash matches
// a name anywhere, one with a slash begins at the root. It covers everything below what it matches. Exclude wins over include;
// without include everything that is not excluded is selected.
type Filter = filter.Filter

// ErrForeign is the error of a pattern in a syntax of other programs.
var ErrForeign = filter.ErrForeign

// NewFilter parses the patterns of Options.Include and Options.Exclude. One that begins with one of the roots, such as the mirror's
// prefix or its directory, also matches relative to that root, since people copy whole paths.
func NewFilter(include, exclude []string, roots ...string) (*Filter, error) {
	return filter.New(include, exclude, roots...)
}

// CheckPattern returns an error for an invalid pattern of Options.Include or Options.Exclude.
func CheckPattern(pattern string) error { return filter.CheckPattern(pattern) }

// Escape returns a pattern that matches only this name or path.
func Escape(name string) string { return filter.Escape(name) }

// LeftOut returns the part of a relative path that ends in the first name that is not published, such as a/.git of
// a/.git/config: the data of version control, or a temporary or backup file of a common tool. It returns "" if there is none.
// Mirrors take such a path only if Options.Include names it, or the source has it already.
func LeftOut(rel string) string { return filter.LeftOut(rel) }
