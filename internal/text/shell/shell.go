// Package shell quotes words for the commands that hints suggest. Operators paste those commands, often as root, and other hosts choose
// the paths in them. TestHintsQuoteTheirWords requires Quote in every hint. Value quotes for files of variables. Nothing here blocks.
package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"syncagent/internal/text/printable"
)

// Quote returns text that a POSIX shell reads as exactly this word. An ordinary path or name stays as it is. The result is one line,
// and safe to show. A line feed needs $'...', which old shells misread; no path of the store has one.
func Quote(word string) string {
	if word != "" && word[0] != '=' && !strings.ContainsFunc(word, special) { // zsh expands =NAME
		return word
	}
	var b strings.Builder
	plain := 0 // start of the characters that go between single quotes
	for i := 0; i < len(word); {
		r, size := utf8.DecodeRuneInString(word[i:])
		if escaped := escape(r, word[i:i+size]); escaped != "" {
			if plain < i {
				b.WriteString("'" + word[plain:i] + "'")
			}
			b.WriteString(escaped)
			plain = i + size
		}
		i += size
	}
	if plain < len(word) || word == "" {
		b.WriteString("'" + word[plain:] + "'")
	}
	return b.String()
}

// special reports whether a character may mean something to a shell.
func special(r rune) bool {
	return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+@%,:=", r)
}

// escape returns the form of a character that cannot stand between single quotes, and nothing for all others.
func escape(r rune, encoded string) string {
	switch {
	case r == '\'', r == '\\': // fish reads a backslash between single quotes as an escape
		return `\` + encoded
	case r == '\n': // $(...) would drop it
		return `$'\n'`
	case r == '\t', r == utf8.RuneError, !printable.Is(r): // a pasted tab starts completion
		octal := ""
		for _, c := range []byte(encoded) {
			octal += fmt.Sprintf(`\%03o`, c)
		}
		return `"$(printf '` + octal + `')"`
	}
	return ""
}
