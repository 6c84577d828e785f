package template

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"text/template"
)

// maxAssignments bounds the variables of one text. text/template searches all of them at each use of one.
const maxAssignments = 10_000

// parseText parses a text into t, within the time limit of the rendering. text/template cannot be interrupted, so it may go on in the
// background for a moment, and nobody may use t after an error.
func (r *run) parseText(t *template.Template, text string) error {
	if n := assignmentsIn(text, cmp.Or(r.t.LeftDelim, "{{"), cmp.Or(r.t.RightDelim, "}}")); n > maxAssignments {
		return fmt.Errorf("%s: it sets variables in %d places, the limit is %d: keep the data in values, and use range", t.Name(), n, maxAssignments)
	}
	done := make(chan error, 1)
	go func() {
		_, err := t.Parse(text)
		done <- err
	}()
	select {
	case <-r.ctx.Done():
		return context.Cause(r.ctx)
	case err := <-done:
		if err != nil {
			return r.parseError(err)
		}
		return nil
	}
}

// assignmentsIn counts := and = in the actions of a text. It stops at a bad quotation, as the parser will.
func assignmentsIn(text, left, right string) (n int) {
	_, text, _ = strings.Cut(text, left)
	for text != "" {
		switch {
		case strings.HasPrefix(text, right):
			_, text, _ = strings.Cut(text[len(right):], left)
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[len("/*"):], "*/")
		case text[0] == '"', text[0] == '`', text[0] == '\'':
			quoted, err := strconv.QuotedPrefix(text)
			if err != nil {
				return n
			}
			text = text[len(quoted):]
		default:
			if text[0] == '=' {
				n++
			}
			text = text[1:]
		}
	}
	return n
}
