// Package selfpath handles paths with {self}, which stands for the name of a host in the policy.
package selfpath

import (
	"regexp"
	"slices"
	"strings"
)

// Word stands for the name.
const Word = "{self}"

// In reports whether one of the paths has Word.
func In(paths ...string) bool {
	return slices.ContainsFunc(paths, func(path string) bool { return strings.Contains(path, Word) })
}

// IsName reports whether a name can take the place of Word without leading a path anywhere else.
func IsName(name string) bool {
	return name != "" && !strings.Contains(name, "/") && !strings.HasPrefix(name, ".")
}

// Expand returns the path for the host with this name.
func Expand(pattern, name string) string { return strings.ReplaceAll(pattern, Word, name) }

// Matches reports whether a path is the pattern itself, or what Expand makes of it for some name.
func Matches(pattern, path string) bool {
	if !In(pattern) {
		return pattern == path
	}
	anyName := strings.ReplaceAll(regexp.QuoteMeta(pattern), regexp.QuoteMeta(Word), "[^/]+")
	matches, _ := regexp.MatchString("^"+anyName+"$", path) // invalid UTF-8 matches nothing
	return matches
}

// Overlap reports whether one of two clean prefixes covers the other on some host.
func Overlap(a, b string) bool {
	isSlash := func(r rune) bool { return r == '/' }
	these, those := strings.FieldsFunc(a, isSlash), strings.FieldsFunc(b, isSlash)
	for i := range min(len(these), len(those)) {
		if !Matches(these[i], those[i]) && !Matches(those[i], these[i]) {
			return false
		}
	}
	return true
}
