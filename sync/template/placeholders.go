package template

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
)

// Go prints a placeholder for null, and its own notation for a map. In a file, that would pass for a password or an address. But templates
// also make such texts on purpose, to test a field: eq (print .field) "<nil>". So a rendering remembers those that functions have made. It
// fails when it prints one, or when a function makes another text of one, in which the placeholder could no longer be recognised.

const nullText = "<nil>"

var (
	errNull     = fmt.Errorf("it would print something that is %w: %s", errAbsent, testFirst)
	errNotation = errors.New("it would print a map or a pair in Go's notation: print its fields one by one, or write it as JSON")
)

// placeholders holds such texts, each with the error for printing it.
type placeholders map[string]error

// carried says what the arguments of a call have of such texts.
type carried struct {
	err      error // of one of them; nil: there is none
	mentions int   // texts with the word nil: a pattern for the placeholder is a second one
}

// among looks at the arguments of a call.
func (p placeholders) among(args []any) (found carried) {
	if len(p) == 0 {
		return found
	}
	s := size{left: 2 * maxRead, visit: func(text string) {
		found.err = cmp.Or(found.err, p[text])
		if strings.Contains(text, "nil") {
			found.mentions++
		}
	}}
	s.take(args, 0)
	return found
}

// note records the placeholders in the result of a call, whose arguments had the size given. It returns an error if the function has
// disguised one.
func (p placeholders) note(f *function, given *size, had carried, result any) error {
	printed := f.is(prints) && (given.null || given.absent)
	if f.is(prints) && given.notation {
		text, _ := result.(string)
		p[text] = errNotation
		return had.err
	}
	if !printed && had.err == nil {
		return nil
	}
	recognised := false
	s := size{left: 2 * maxRead, visit: func(text string) {
		if strings.Contains(text, nullText) {
			p[text], recognised = errNull, true
		}
	}}
	s.take(result, 0)
	removed := f.is(removes) && had.mentions > 1
	if recognised || removed || s.text == 0 || f.is(looksUp) {
		return nil
	}
	return had.err
}
