// Package selfpath handles paths with {self}, which stands for the name of a host in the policy.
package selfpath

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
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

// Mask returns a text with Word in place of some names, wherever one is not a part of a longer run of letters and digits.
func Mask(text string, names []string) string {
	isWordAt := func(i int) bool {
		return i >= 0 && i < len(text) && (unicode.IsLetter(rune(text[i])) || unicode.IsDigit(rune(text[i])))
	}
	var masked strings.Builder
	for i := 0; i < len(text); {
		longest := 0
		for _, name := range names {
			if strings.HasPrefix(text[i:], name) && !isWordAt(i-1) && !isWordAt(i+len(name)) {
				longest = max(longest, len(name))
			}
		}
		if longest > 0 {
			masked.WriteString(Word)
		} else {
			masked.WriteByte(text[i])
		}
		i += max(longest, 1)
	}
	return masked.String()
}

// maxNames is how many occurrences of a name Counterparts considers, from the end. It doubles the results with each.
const maxNames = 4

// Counterparts returns what a path of the host name would be on the host other, for each pattern with Word that the path may come from.
// Usually there is one if the name is in the path, and otherwise none.
func Counterparts(path, name, other string) []string {
	if !IsName(name) || !IsName(other) {
		return nil
	}
	tails := []string{""} // the first one is that of the path itself
	for range maxNames {
		i := strings.LastIndex(path, name)
		if i < 0 {
			break
		}
		var longer []string
		for _, tail := range tails {
			rest := path[i+len(name):] + tail
			longer = append(longer, name+rest, other+rest)
		}
		path, tails = path[:i], longer
	}
	var paths []string
	for _, tail := range tails[1:] {
		paths = append(paths, path+tail)
	}
	return paths
}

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
