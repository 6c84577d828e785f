// Package nesting refuses texts that would exhaust the memory of the parsers for configuration files. Those parsers give every element
// its whole path, so their memory grows with the square of the depth, and with the length of a name times the elements below it.
// The package adds up those paths before a parser runs. It does not check the syntax.
package nesting

import (
	"fmt"
	"strings"

	"syncagent/internal/text/lazyregexp"
)

const (
	maxPaths  = 128 << 20 // bytes of the paths of all elements
	maxDepth  = 10_000    // of brackets, which the parsers enter recursively
	levelSize = 16        // what a level adds to a path, beside its name
)

// Error says where a text exceeds the limit.
type Error struct {
	Line   int
	Reason string
}

// Reason is that of an Error for the depth.
const Reason = "lists and names are nested too deeply, or a name is too long"

func (e *Error) Error() string { return fmt.Sprintf("line %d: %s", e.Line, e.Reason) }

// word matches what comes next in HCL, its JSON or TOML: a gap, which is the first group, a text, a name, or one character.
var word = lazyregexp.New(`(?s)\A(?:(\s+|#[^\n]*|//[^\n]*|/\*.*?(?:\*/|\z))|` +
	`"""(?:\\.|[^\\])*?(?:"""|\\?\z)|'{3}.*?(?:'{3}|\z)|"(?:\\.|[^"\\])*"?|'[^'\n]*'?|<<-?\w+|[\w-]+|.)`)

// Check returns an *Error if a text in HCL or TOML is nested too deeply.
func Check(text string) error {
	var (
		total, path int
		outer       []int // the path before each open bracket, without the names that lead to it
		start       int   // the path before the names of this statement
		assigns     bool  // a value comes next
		header      bool  // the outermost bracket names a table of TOML
	)
	for rest := text; rest != ""; {
		match := word().FindStringSubmatch(rest)
		w := match[0]
		rest = rest[len(w):]
		switch {
		case match[1] != "", w == ".":
			continue
		case w == "=", w == ":":
			assigns = true
			continue
		case w == "[", w == "{":
			if len(outer) == 0 {
				header = w == "[" && !assigns
			}
			if header {
				start, path = 0, 0
			}
			outer = append(outer, start)
			path += levelSize
			start = path
		case (w == "]" || w == "}") && len(outer) > 0:
			start = outer[len(outer)-1]
			outer = outer[:len(outer)-1]
			if header {
				start = path
			}
			path = start
		case w == ",", assigns:
			path = start
		default:
			path += levelSize + len(w)
		}
		if mark, isHeredoc := strings.CutPrefix(w, "<<"); isHeredoc {
			rest = afterHeredoc(rest, strings.TrimPrefix(mark, "-"))
		}
		assigns = false
		total += path
		if total > maxPaths || len(outer) > maxDepth {
			return &Error{Line: 1 + strings.Count(text[:len(text)-len(rest)], "\n"), Reason: Reason}
		}
	}
	return nil
}

// afterHeredoc returns what follows the line that has only the mark.
func afterHeredoc(text, mark string) string {
	for line := range strings.Lines(text) {
		text = text[len(line):]
		if strings.TrimSpace(line) == mark {
			break
		}
	}
	return text
}
