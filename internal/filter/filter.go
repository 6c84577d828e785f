// Package filter selects paths by the include and exclude patterns of a mirror, and knows the temporary names of common tools.
// mirror.Filter describes the syntax. It does no I/O, and a Filter never changes after it is made.
//
// github.com/bmatcuk/doublestar would read braces in a name, as in {id}.json, as a choice, and so give released patterns another
// meaning.
package filter

import (
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// Filter holds parsed patterns. The zero value selects everything.
type Filter struct {
	include, exclude [][]string
	named            [][]string // include patterns that ask for paths which are left out by default
}

// Names reports whether an include pattern asks for a path that is left out by default (see LeftOut).
func (f *Filter) Names(rel string) bool { return matchAny(f.named, strings.Split(rel, "/")) }

// NamesFile reports whether an include pattern selects a file by its own name, not by a wildcard or by its directory.
func (f *Filter) NamesFile(rel string) bool {
	name := path.Base(rel)
	spellings := []string{name, Escape(name), escapeFully(name)}
	return slices.ContainsFunc(f.include, func(p []string) bool {
		return slices.Contains(spellings, p[len(p)-1]) && covers(p, strings.Split(rel, "/"))
	})
}

// ErrForeign is the error of a pattern in a syntax of other programs.
var ErrForeign = errors.New("pattern of another program")

// CheckPattern returns an error for an invalid pattern.
func CheckPattern(pattern string) error {
	_, err := parsePattern(pattern)
	return err
}

// Limits of a list that a user gives. Every path is compared with every pattern.
const (
	maxPatterns     = 5000
	maxPatternBytes = 4096
)

// CheckSize returns an error if one of some lists has too many patterns, or one that is too long. New has no limits, because it also
// reads stored patterns, and those that the program has added.
func CheckSize(lists ...[]string) error {
	for _, list := range lists {
		if len(list) > maxPatterns {
			return fmt.Errorf("%d patterns, the limit is %d: use wildcards, or name directories", len(list), maxPatterns)
		}
		for _, pattern := range list {
			if len(pattern) > maxPatternBytes {
				return fmt.Errorf("the pattern that begins with %.20q has %d bytes, the limit is %d", pattern, len(pattern), maxPatternBytes)
			}
		}
	}
	return nil
}

// New parses patterns. A pattern that begins with one of the roots also matches relative to that root.
func New(include, exclude []string, roots ...string) (f *Filter, err error) {
	f = &Filter{}
	for _, list := range []struct {
		texts []string
		to    *[][]string
	}{{include, &f.include}, {exclude, &f.exclude}} {
		for _, text := range list.texts {
			p, err := parsePattern(text)
			if err != nil {
				return f, err
			}
			*list.to = append(*list.to, p)
			for _, root := range roots {
				if below, ok := strings.CutPrefix(text, strings.TrimSuffix(root, "/")+"/"); ok && root != "/" && strings.Trim(below, "/") != "" {
					p, err = parsePattern("/" + below)
					*list.to = append(*list.to, p)
				}
			}
			if err != nil {
				return f, err
			}
		}
	}
	f.named = slices.DeleteFunc(slices.Clone(f.include), func(p []string) bool { return !slices.ContainsFunc(p, leftOutName) })
	return f, nil
}

// Patterns returns patterns from which New makes the same selection without roots.
func (f *Filter) Patterns() (include, exclude []string) {
	texts := func(patterns [][]string) (list []string) {
		for _, segments := range patterns {
			list = append(list, "/"+strings.Join(segments, "/"))
		}
		return list
	}
	return texts(f.include), texts(f.exclude)
}

// Only returns a filter that selects one name in the root.
func Only(name string) *Filter { return &Filter{include: [][]string{{Escape(name)}}} }

// parsePattern returns the segments of a pattern, beginning at the root.
func parsePattern(text string) ([]string, error) {
	if why := checkSyntax(text); why != "" {
		return nil, fmt.Errorf("%w: %q: %s", ErrForeign, text, why)
	}
	text = strings.TrimSpace(text)
	trimmed := strings.Trim(text, "/")
	if trimmed == "" {
		return nil, errors.New("an empty pattern")
	}
	segments := strings.Split(trimmed, "/")
	for i, s := range segments {
		if s == "" || s == "." || s == ".." {
			return nil, fmt.Errorf("pattern %q: it has a segment that is no file name", text)
		}
		segments[i] = strings.ReplaceAll(s, "[!", "[^") // as shells and .gitignore write it
		if _, err := path.Match(segments[i], "x"); err != nil {
			return nil, fmt.Errorf("pattern %q: %w", text, err)
		}
	}
	if !strings.Contains(strings.TrimSuffix(text, "/"), "/") {
		segments = append([]string{"**"}, segments...)
	}
	return segments, nil
}

// foreignSyntaxes are the syntax of other programs. They would match no file here, and a mirror that pushes would publish what they
// exclude there.
var foreignSyntaxes = sync.OnceValue(func() []foreignSyntax {
	return []foreignSyntax{
		{regexp.MustCompile(`^\s*!`), `nothing is taken back from exclude; write narrower patterns, and \! for a name that begins so`},
		{regexp.MustCompile(`^\s*(//|#[^*?]*$|#.*\s)`), `it is a comment; leave it out, and write \# for a name that begins so`},
		{regexp.MustCompile(`^\s*\(\?`), `flags such as (?i) and (?d) are not known; write [Bb][Aa][Kk] for any case`},
		{regexp.MustCompile(`(^|[^\\])\{[^}]*,.*\}`), `braces are not expanded; write a pattern for each, such as "*.key", "*.pem"`},
		{regexp.MustCompile(`(^|[^[\\]),(\s|.*[.*?/])`), `it looks like a list; write a pattern for each, and [,] for a comma in a name`},
		{regexp.MustCompile(`\S\s+[*./]`), `it looks like a list; write a pattern for each, and [ ] for such a space in a name`},
		{regexp.MustCompile(`^\s*(".*"|'.*')\s*$`), `the quotation marks would belong to the names; leave them out`},
		{regexp.MustCompile(`\[\[:`), `classes such as [:alpha:] are not known; write a-z`},
		{regexp.MustCompile(`\\[^]*?[{}!#,\\\s^-]`), `a backslash is for *, ? and [ in a name; directories are parted by /, and . stands for itself`},
	}
})

type foreignSyntax struct {
	is  *regexp.Regexp
	why string
}

// checkSyntax returns what is wrong with a pattern in the syntax of other programs, and how to write it; empty: nothing.
func checkSyntax(text string) string {
	for _, f := range foreignSyntaxes() {
		if f.is.MatchString(text) {
			return f.why
		}
	}
	return ""
}

// Takes reports whether the patterns select a relative path.
func (f *Filter) Takes(rel string) bool {
	if len(f.include)+len(f.exclude) == 0 {
		return true
	}
	segments := strings.Split(rel, "/")
	return (len(f.include) == 0 || matchAny(f.include, segments)) && !matchAny(f.exclude, segments)
}

// SkipsDir reports whether the patterns select nothing in the directory or below it.
func (f *Filter) SkipsDir(rel string) bool {
	segments := strings.Split(rel, "/")
	included := len(f.include) == 0 || slices.ContainsFunc(f.include, func(p []string) bool { return reaches(p, segments) })
	return !included || matchAny(f.exclude, segments)
}

// ExcludesAllIn reports whether a pattern such as dir/* or dir/** excludes everything in a directory, although not the directory itself.
func (f *Filter) ExcludesAllIn(dir string) bool {
	return slices.ContainsFunc(f.exclude, func(p []string) bool {
		last := len(p) - 1
		return last >= 0 && (p[last] == "*" || p[last] == "**") && covers(p[:last], strings.Split(dir, "/"))
	})
}

// reaches reports whether a pattern may match something below a directory.
func reaches(pattern, dir []string) bool {
	for n := range min(len(pattern), len(dir)) {
		if pattern[n] == "**" {
			break
		}
		if !matches(pattern[n], dir[n]) {
			return false
		}
	}
	return true
}

// LeavesOut reports whether a path is left out by default (see LeftOut), and no include pattern overrides that. A directory is kept if
// any pattern asks for such a path, since the path may be in it.
func (f *Filter) LeavesOut(rel string, dir bool) bool {
	return LeftOut(rel) != "" && !(dir && len(f.named) > 0) && !matchAny(f.named, strings.Split(rel, "/"))
}

func matchAny(patterns [][]string, segments []string) bool {
	return slices.ContainsFunc(patterns, func(p []string) bool { return covers(p, segments) })
}

// covers reports whether the pattern matches the path or a directory above it. After a mismatch, only the latest "**" takes one more
// segment: whatever an earlier one could take, the latest can take instead. So the time grows with the product of both lengths.
func covers(pattern, segments []string) bool {
	var p, s int
	var retryP, retryS int // where to go on after a mismatch; retryP is 0 before the first "**"
	for p < len(pattern) {
		switch {
		case pattern[p] == "**" && p < len(pattern)-1: // a trailing one means what is below, so it needs a segment like "*"
			p++
			retryP, retryS = p, s+1
		case s == len(segments):
			return false
		case matches(pattern[p], segments[s]):
			p++
			s++
		case retryP == 0:
			return false
		default:
			p, s = retryP, retryS
			retryS++
		}
	}
	return true
}

// matches compares one segment. Most names differ from a pattern in the first or last byte, and path.Match is slow to find that.
func matches(pattern, name string) bool {
	if pattern != "" && name != "" {
		first, last := pattern[0], pattern[len(pattern)-1]
		plainFirst := first != '*' && first != '?' && first != '[' && first != '\\'
		plainLast := last != '*' && last != '?' && last != ']'
		if (plainFirst && first != name[0]) || (plainLast && last != name[len(name)-1]) {
			return false
		}
	}
	ok, _ := path.Match(pattern, name) // parsePattern has checked it
	return ok
}
