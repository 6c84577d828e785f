package template

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Go prints a placeholder for null. In a file, that would pass for a password or an address. But templates also make it on purpose, to
// test for null: eq (print .field) "<nil>". So a rendering remembers the texts with a placeholder that functions have made. It fails when
// it prints one, or when a function makes another text of one, in which the placeholder could no longer be recognised.

const placeholder = "<nil>"

// Functions by their names in small letters, without sprig_ and must.
var (
	// escapers print null as a placeholder, and disguise it.
	escapers = []string{"html", "js", "urlquery"}
	// printers print it for some arguments: quote leaves null out, but not the null in a list.
	printers = strings.Fields("print println printf tostring tostrings quote squote cat join sortalpha")
	// removers may be told to take the placeholder out of a text.
	removers = strings.Fields("replace replaceall regexreplaceall regexreplaceallliteral trimprefix trimsuffix")
	// lookups return something that an argument only names or describes.
	lookups = strings.Fields("keyordefault keyexistsget getv env envordefault getenv executetemplate typeof kindof")
)

var errNull = fmt.Errorf("it would print something that is %w: test it first, with `with` or `if`", errAbsent)

// placeholders is the set of texts in which a function has printed null.
type placeholders map[string]bool

// nullArguments says what the arguments of a call have of null.
type nullArguments struct {
	printed  bool // null itself, and the function prints its arguments
	carried  bool // a text with a placeholder
	mentions int  // texts with the word nil: a pattern for the placeholder is a second one
}

// before looks at the arguments of a call. That cannot wait until afterwards, since escapers replace their arguments.
func (p placeholders) before(function string, f reflect.Type, args []reflect.Value) (found nullArguments) {
	prints := slices.Contains(escapers, function) || slices.Contains(printers, function)
	asksForType := function == "printf" && args[0].String() == "%T"
	if asksForType || (!prints && len(p) == 0) {
		return found
	}
	s := size{left: 2 * maxRead}
	if len(p) > 0 {
		s.visit = func(text string) {
			found.carried = found.carried || p[text]
			if strings.Contains(text, "nil") {
				found.mentions++
			}
		}
	}
	for _, arg := range spread(f, args) {
		s.take(arg, 0)
	}
	found.printed = prints && s.null
	return found
}

// after notes the placeholders in the result of a call. It returns an error if the function has disguised one.
func (p placeholders) after(function string, had nullArguments, result reflect.Value) error {
	if !had.printed && !had.carried {
		return nil
	}
	if had.printed && slices.Contains(escapers, function) {
		return errNull
	}
	recognised := false
	s := size{left: 2 * maxRead, visit: func(text string) {
		if strings.Contains(text, placeholder) {
			p[text], recognised = true, true
		}
	}}
	s.take(result, 0)
	removed := slices.Contains(removers, function) && had.mentions > 1
	harmless := recognised || removed || s.text == 0 || slices.Contains(lookups, function)
	if had.carried && !harmless {
		return errNull
	}
	return nil
}
