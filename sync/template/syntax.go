package template

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// textError is the error of a function that parses a text. Its message quotes nothing of the text, which may be a secret.
type textError struct {
	text   string
	reason string
	line   int    // 0: unknown
	hint   string // may be empty
}

func (e *textError) Error() string {
	message := e.reason
	if e.line > 0 {
		message += fmt.Sprintf(", near its line %d", e.line)
	}
	if e.hint != "" {
		message += ": " + e.hint
	}
	return message
}

// lineAt returns the number of the line that has a byte of a text.
func lineAt(text string, offset int) int {
	return 1 + strings.Count(text[:max(0, min(offset, len(text)))], "\n")
}

// readText is the content of a path that a rendering has read.
type readText struct{ path, text string }

// whichValue returns the end of a message that names the value behind a textError. It is empty for other errors, and for a text that
// the template has put together.
func (r *run) whichValue(err error) string {
	syntax, ok := errors.AsType[*textError](err)
	if !ok {
		return ""
	}
	for _, v := range slices.Backward(r.texts) {
		if v.text == syntax.text {
			return "; the value is " + v.path
		}
	}
	return ""
}
