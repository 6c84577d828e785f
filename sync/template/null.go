package template

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Go prints a placeholder such as <nil> for null. In a file, that would pass for a password or an address.

// Functions that may print a placeholder, by their names in small letters and without sprig_.
var (
	// escapers always do, and disguise it.
	escapers = []string{"html", "js", "urlquery"}
	// printers do for some arguments: quote leaves null out, but not the null in a list.
	printers = strings.Fields("print println printf tostring tostrings quote squote cat join sortalpha")
)

var errNull = fmt.Errorf("it would print something that is %w: test it first, with `with` or `if`", errAbsent)

// printsNull reports whether a function may print a placeholder for one of its arguments.
func printsNull(function string, f reflect.Type, args []reflect.Value) bool {
	if !slices.Contains(escapers, function) && !slices.Contains(printers, function) {
		return false
	}
	if function == "printf" && args[0].String() == "%T" { // the usual way to ask for the type of a field
		return false
	}
	s := size{left: 2 * maxRead}
	for _, arg := range spread(f, args) {
		s.take(arg, 0)
	}
	return s.null
}

// hasPlaceholder reports whether such a function has printed one.
func hasPlaceholder(function string, result reflect.Value) bool {
	return slices.Contains(escapers, function) || strings.Contains(fmt.Sprint(result), "<nil>")
}
