// Package yamlscan splits configurations and services files into the tokens of goccy/go-yaml, and corrects that library's reading of
// unquoted values. The other YAML libraries refuse files that users have stored and signed. Nothing here blocks, or quotes the text.
package yamlscan

import (
	"fmt"
	"strings"

	"github.com/goccy/go-yaml/lexer"
	"github.com/goccy/go-yaml/token"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

// Tokenize returns the tokens of a text whose lines end in LF. Bytes that are not UTF-8 become U+FFFD; CheckText finds them.
func Tokenize(text []byte) token.Tokens {
	tokens := lexer.Tokenize(string(text))
	for _, t := range tokens {
		if value, differs := corrected(t); differs {
			t.Type, t.Value = token.StringType, value
		}
	}
	return tokens
}

// CheckText returns an error that wraps usertext.ErrNotText if something outside of the comments is not valid text.
func CheckText(text []byte) error {
	if usertext.Valid(text) {
		return nil
	}
	for _, t := range lexer.Tokenize(strings.ToValidUTF8(string(text), "\x00")) {
		written := t.Origin
		if isUnquoted(t) {
			written = unfold(written)
		}
		if t.Type != token.CommentType && strings.Contains(written, "\x00") {
			return fmt.Errorf("line %d: %w", t.Position.Line, usertext.ErrNotText)
		}
	}
	return nil
}

// corrected returns the value of a token by the rules of YAML, and whether the library has another. The library drops the tabs in an
// unquoted value. After a line that begins with -, it also keeps comments and some line breaks, which end a shell command.
func corrected(t *token.Token) (value string, differs bool) {
	if !isUnquoted(t) || !strings.ContainsAny(strings.TrimSpace(t.Origin), "\t\n") {
		return t.Value, false
	}
	value = unfold(t.Origin)
	return value, value != t.Value
}

// isUnquoted reports whether a token is a plain scalar. The content of a block scalar has the same type, but follows | or >.
func isUnquoted(t *token.Token) bool {
	if t.Indicator != token.NotIndicator || t.Type == token.InvalidType {
		return false
	}
	before := t.Prev
	if before != nil && before.Type == token.CommentType {
		before = before.Prev
	}
	return before == nil || before.Indicator != token.BlockScalarIndicator
}

var (
	comment   = lazyregexp.New(`\n[ \t]*#.*|[ \t]#.*`)
	lineBreak = lazyregexp.New(`[ \t]*\n[ \t\n]*`)
)

// unfold returns the value of a plain scalar as it is written: a line break becomes a space, and an empty line a line break.
func unfold(written string) string {
	written = strings.Trim(written, " \t\n")
	written = strings.TrimRight(comment().ReplaceAllString(written, ""), " \t\n")
	return lineBreak().ReplaceAllStringFunc(written, func(gap string) string {
		emptyLines := strings.Count(gap, "\n") - 1
		if emptyLines == 0 {
			return " "
		}
		return strings.Repeat("\n", emptyLines)
	})
}
