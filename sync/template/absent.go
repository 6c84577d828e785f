package template

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// A field that does not exist is absent, which text/template represents as nil. A field that is null has a type of its own, because
// encoders may write it. Both are false, and may be tested, compared and passed on. Every other use is an error.

// null is the null of JSON and YAML. It is a nil map, so that its fields are absent.
type null map[string]any

// noText is an absent entry where consul-template gives an empty text, as in the map of splitToMap. It is equal to "".
type noText string

// Format implements fmt.Formatter.
func (null) Format(s fmt.State, verb rune) { fmt.Fprintf(s, fmt.FormatString(s, verb), nil) }

// Format implements fmt.Formatter.
func (noText) Format(s fmt.State, verb rune) { null(nil).Format(s, verb) }

var (
	// errAbsent is wrapped when a template uses something that does not exist.
	errAbsent   = errors.New("not there, or null")
	errArgument = fmt.Errorf("an argument is %w: %s", errAbsent, testFirst)
	errElement  = fmt.Errorf("an element of an argument is %w: %s", errAbsent, testFirst)
)

// testFirst names a test for absence alone. `with`, `or` and `default` would also replace 0, off and an empty text.
const testFirst = "test it first, as in {{ if ne .field nil }}"

// operandOf returns a pipeline as an argument of a function.
func operandOf(pipe string) string {
	if strings.Contains(pipe, " ") {
		return "(" + pipe + ")"
	}
	return pipe
}

func isNull(v any) bool { _, is := v.(null); return is }

// missing reports whether a value is absent or null.
func missing(v any) bool {
	switch v.(type) {
	case nil, noText:
		return true
	case string:
		return false
	}
	value := reflect.ValueOf(v) // what byKey returns has nil maps and pointers for absent entries
	return (value.Kind() == reflect.Map || value.Kind() == reflect.Pointer) && value.IsNil()
}

// withField returns the receiver of a field. text/template would give "" for an entry that a map of texts lacks.
func withField(receiver reflect.Value, name string) reflect.Value {
	if !receiver.IsValid() {
		return receiver
	}
	if texts, ok := receiver.Interface().(map[string]string); ok {
		if _, there := texts[name]; !there {
			return reflect.ValueOf(map[string]noText{})
		}
	}
	return receiver
}

// ranged returns what a range runs over. text/template would take an absent list for an empty one, and count up to a number that
// a document has in place of a list.
func (r *run) ranged(pipe string, variables int, v any) (any, error) {
	switch v := v.(type) {
	case numbered:
		return v.inOrder(variables), nil
	case whole, written:
		if _, ok := wholeOf(v); ok {
			return nil, fmt.Errorf("{{ range %s }}: it is a number, not a list: write the list in brackets; to count, write {{ range %s }}",
				pipe, r.countingTo(operandOf(pipe)))
		}
		return nil, fmt.Errorf("{{ range %s }}: range can't iterate over %s", pipe, describe(v))
	}
	if missing(v) && len(r.missing) == 0 { // else the template continues, to name all values that are missing
		return nil, fmt.Errorf("{{ range %s }}: the list is %w: if it is optional, use {{ if ne %[3]s nil }}{{ range %[1]s }}...{{ end }}{{ end }}",
			pipe, errAbsent, operandOf(pipe))
	}
	return v, nil
}

// countingTo returns the call that lists the numbers from 0 to just below n.
func (r *run) countingTo(n string) string {
	if r.t.Functions == Confd {
		return "seq 0 (sub " + n + " 1)"
	}
	return "loop " + n
}

// shown returns what is to be printed, unless text/template would write <no value>, an address or Go's notation of a map.
func (r *run) shown(pipe string, v any) (any, error) {
	switch scalar := v.(type) {
	case string:
		if r.placeholders[scalar] == nil {
			return v, nil
		}
	case int, int64, bool:
		return v, nil
	case whole, written:
		text, _ := textOf(v)
		return text, nil
	case float64: // of a method
		return fromFloat(scalar, fraction).String(), nil
	}
	if missing(v) {
		return nil, fmt.Errorf("{{ %s }} is %w: use {{ if ne %[3]s nil }}{{ %[1]s }}{{ else }}...{{ end }}", pipe, errAbsent, operandOf(pipe))
	}
	var standsIn error
	s := size{left: 2 * MaxText, visit: func(text string) { standsIn = cmp.Or(standsIn, r.placeholders[text]) }}
	s.take(v, 0)
	switch {
	case s.err() != nil:
		return nil, s.err()
	case s.null || s.absent:
		return nil, fmt.Errorf("{{ %s }} has an element that is %w: print the others one by one, or write it as JSON", pipe, errAbsent)
	case s.notation:
		return nil, fmt.Errorf("{{ %s }}: %w", pipe, errNotation)
	case standsIn != nil:
		return nil, fmt.Errorf("{{ %s }}: %w", pipe, standsIn)
	}
	return v, nil
}
