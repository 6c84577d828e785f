package template

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"strings"
	"text/template"
	"unicode"
)

// text/template searches all variables in scope at each use of one.
const (
	maxAssignments = 10_000      // in one text
	maxSearched    = 200_000_000 // variables in scope, summed over all places that name one
)

// parseText parses a text into t, within the time limit of the rendering. text/template cannot be interrupted, so it may go on in the
// background for a moment, and nobody may use t after an error.
func (r *run) parseText(t *template.Template, text string) error {
	const advice = "keep the data in values, and use range"
	found := variablesIn(text, cmp.Or(r.t.LeftDelim, "{{"), cmp.Or(r.t.RightDelim, "}}"))
	if found.assignments > maxAssignments {
		return fmt.Errorf("%s: it sets variables in %d places, the limit is %d: %s", t.Name(), found.assignments, maxAssignments, advice)
	}
	if found.searched > maxSearched {
		return fmt.Errorf("%s: the uses of variables times the variables in scope are %d, the limit is %d: %s", t.Name(), found.searched, maxSearched, advice)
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

// variableCount is what the variables of a text cost.
type variableCount struct {
	assignments int   // := and =
	searched    int64 // see maxSearched

	inScope int
	outer   []int // inScope at the start of each open block
}

// variablesIn counts in the actions of a text. It stops at a bad quotation, as the parser will.
func variablesIn(text, left, right string) (c variableCount) {
	_, text, _ = strings.Cut(text, left)
	c.beginAction(text)
	for text != "" {
		switch {
		case strings.HasPrefix(text, right):
			_, text, _ = strings.Cut(text[len(right):], left)
			c.beginAction(text)
		case strings.HasPrefix(text, "/*"):
			_, text, _ = strings.Cut(text[len("/*"):], "*/")
		case text[0] == '"', text[0] == '`', text[0] == '\'':
			quoted, err := strconv.QuotedPrefix(text)
			if err != nil {
				return c
			}
			text = text[len(quoted):]
		default:
			switch text[0] {
			case '=':
				c.assignments++
				c.inScope++
			case '$':
				c.searched += int64(c.inScope)
			}
			text = text[1:]
		}
	}
	return c
}

// beginAction opens or closes a scope if the action at the start of a text does.
func (c *variableCount) beginAction(text string) {
	text = strings.TrimLeft(text, "- \t\r\n")
	rest := strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) || r == '_' })
	switch text[:len(text)-len(rest)] {
	case "if", "range", "with", "define", "block":
		c.outer = append(c.outer, c.inScope)
	case "end":
		if last := len(c.outer) - 1; last >= 0 {
			c.inScope, c.outer = c.outer[last], c.outer[:last]
		}
	}
}
