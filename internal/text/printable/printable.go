// Package printable makes text safe to show. Paths, values and the output of commands come from other hosts and users, and must not
// control the operator's terminal or change the order in which a line is read.
//
// It spells out control characters and direction marks, such as \u001b and \u202e. That is also their form in JSON, so a JSON text
// keeps its meaning. Nothing here blocks, except the writer that a Writer wraps.
package printable

import (
	"fmt"
	"io"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Is reports whether a character can be shown as it is. Tabs and line feeds can.
func Is(r rune) bool {
	if r < utf8.RuneSelf {
		return r >= ' ' && r != '\x7f' || r == '\t' || r == '\n'
	}
	return !unicode.In(r, unicode.Cc, unicode.Bidi_Control, unicode.Zl, unicode.Zp)
}

// Text returns s with every character spelled out that cannot be shown. A byte that is not UTF-8 becomes \xNN: some terminals take it
// for a control character. A carriage return stays at the end of a line, where it overwrites nothing.
func Text(s string) string {
	var b strings.Builder
	copied := 0
	for i := 0; i < len(s); {
		r, size := utf8.DecodeRuneInString(s[i:])
		switch {
		case r == utf8.RuneError && size == 1:
			fmt.Fprintf(&b, `%s\x%02x`, s[copied:i], s[i])
			copied = i + size
		case !Is(r) && !strings.HasPrefix(s[i:], "\r\n"):
			fmt.Fprintf(&b, `%s\u%04x`, s[copied:i], r)
			copied = i + size
		}
		i += size
	}
	if copied == 0 {
		return s
	}
	return b.String() + s[copied:]
}

// Only returns s without the characters that unicode.IsPrint rejects, including tabs and line feeds. It is for one-line summaries.
func Only(s string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return -1
	}, s)
}

// Cut splits a piece of a stream into the part that Text can judge, and an end that depends on the next piece: a carriage return, or
// the first bytes of a character.
func Cut(s string) (whole, rest string) {
	for i := max(0, len(s)-utf8.UTFMax+1); i < len(s); i++ {
		if s[i:] == "\r" || !utf8.FullRuneInString(s[i:]) {
			return s[:i], s[i:]
		}
	}
	return s, ""
}

// Writer applies Text to each write, which should be a whole message. It has no state, so it is as safe for concurrent use as To.
type Writer struct{ To io.Writer }

// Write implements io.Writer.
func (w Writer) Write(p []byte) (int, error) {
	if _, err := io.WriteString(w.To, Text(string(p))); err != nil {
		return 0, err
	}
	return len(p), nil
}
