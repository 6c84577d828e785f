// Package oddspace finds the characters of a YAML text that look like an ordinary space and are not. Parsers report only what follows
// from them, which sends people looking for a mistake that they cannot see. Nothing here blocks, or quotes the text.
package oddspace

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"unicode"
	"unicode/utf8"
)

// Lines has the first such character of each line, or 0 if it has none. Lines count from 1; empty ones and comments are left out.
type Lines map[int]rune

// Find looks at all of a text but its comments.
func Find(text []byte) Lines {
	found := Lines{}
	number := 0
	for line := range bytes.Lines(text) {
		number++
		line, _, _ = bytes.Cut(line, []byte("#"))
		if i := bytes.IndexFunc(line, isOdd); i >= 0 {
			found[number], _ = utf8.DecodeRune(line[i:])
		} else if len(bytes.TrimSpace(line)) > 0 {
			found[number] = 0
		}
	}
	return found
}

func isOdd(r rune) bool {
	return r == '\t' || r != ' ' && unicode.In(r, unicode.Zs, unicode.Cf)
}

// At returns the end of the message for an error in a line. It is empty if the line has no such character.
func (l Lines) At(line int) string {
	r := l[line]
	if r == 0 {
		return ""
	}
	name := fmt.Sprintf("the invisible character %U", r)
	switch r {
	case '\t':
		name = "a tab"
	case '\u00a0', '\u202f':
		name = fmt.Sprintf("a no-break space (%U)", r)
	}
	return fmt.Sprintf("; line %d has %s: use ordinary spaces", line, name)
}

// Near is At for a syntax error, which a parser may report a line or two away from its cause.
func (l Lines) Near(line int) string {
	numbers := slices.Sorted(maps.Keys(l))
	at, _ := slices.BinarySearch(numbers, line)
	for _, i := range []int{at, at - 1, at + 1, at - 2, at + 2} {
		if i >= 0 && i < len(numbers) && l[numbers[i]] != 0 {
			return l.At(numbers[i])
		}
	}
	return ""
}
