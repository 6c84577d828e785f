package filter

import (
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"
)

// Escape returns a pattern that matches only this name or path. Markers and running services are compared by this text, so it stays
// the short form wherever that works.
func Escape(name string) string {
	short := shortEscapes.Replace(name)
	if checkSyntax("/"+short) == "" && !strings.Contains(short, "[!") && short == strings.TrimSpace(short) {
		return short
	}
	return escapeFully(name)
}

var shortEscapes = strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`, " ", "[ ]", ",", "[,]")

// escapeFully also escapes what parsePattern would refuse, trim or rewrite. Earlier releases understand the result.
func escapeFully(name string) string {
	var pattern strings.Builder
	for name != "" {
		c, size := utf8.DecodeRuneInString(name)
		switch char := name[:size]; {
		case c == '\\':
			pattern.WriteString(`[\\]`)
		case c == ',', unicode.IsSpace(c):
			pattern.WriteString("[" + char + "]")
		case strings.ContainsRune("*?[{!", c):
			pattern.WriteString(`\` + char)
		default:
			pattern.WriteString(char)
		}
		name = name[size:]
	}
	return pattern.String()
}

// Exactly returns a pattern for one relative path, which New does not also read as relative to one of these roots. Further segments
// may be appended to it.
func Exactly(rel string, roots ...string) string {
	pattern := "/" + escapeFully(rel)
	belowRoot := func(root string) bool {
		return root != "/" && strings.HasPrefix(pattern, strings.TrimSuffix(root, "/")+"/")
	}
	if !slices.ContainsFunc(roots, belowRoot) {
		return pattern
	}
	_, size := utf8.DecodeRuneInString(rel) // a class of one character matches the same, and is another text
	first := rel[:size]
	if strings.Contains(`\^!-]{`, first) {
		first = `\` + first
	}
	return "/[" + first + "]" + escapeFully(rel[size:])
}

// OnlyName returns the name in the root if include patterns select just one, as for a single file. Otherwise it returns "".
func OnlyName(include []string) string {
	if len(include) != 1 {
		return ""
	}
	name := escapes().ReplaceAllString(path.Base(include[0]), "$1$2")
	if include[0] != "/"+Escape(name) && include[0] != "/"+shortEscapes.Replace(name) { // the first releases refused no short form
		return ""
	}
	return name
}

// escapes matches an escaped character, with the character in one of its groups.
var escapes = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`(?s)\\(.)|\[\\?(.)]`) })
