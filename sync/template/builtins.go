package template

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"time"
)

// builtins replace functions of text/template. Its own compare numbers by their Go types, take an absent field for an empty one, and
// print lists and maps into their errors: with their secrets, at any size, and without end if a map holds itself.
var builtins = template.FuncMap{
	"lt": ordering(func(order int) bool { return order < 0 }),
	"le": ordering(func(order int) bool { return order <= 0 }),
	"gt": ordering(func(order int) bool { return order > 0 }),
	"ge": ordering(func(order int) bool { return order >= 0 }),
	"eq": equal,
	"ne": func(a, b any) (bool, error) {
		same, err := equalTo(a, b)
		return !same, err
	},
	"index": index, "slice": slice, "len": length,
}

// ordering returns lt, le, gt or ge.
func ordering(holds func(order int) bool) func(a, b any) (bool, error) {
	return func(a, b any) (bool, error) {
		if missing(a) || missing(b) {
			return false, errArgument
		}
		x, isNumber := numberOf(a)
		y, isNumberToo := numberOf(b)
		if isNumber && isNumberToo {
			return holds(x.compare(y)), nil
		}
		s, isText := a.(string)
		t, isTextToo := b.(string)
		if isText && isTextToo {
			return holds(cmp.Compare(s, t)), nil
		}
		return false, incompatible(a, b)
	}
}

func incompatible(a, b any) error {
	return fmt.Errorf("incompatible types for comparison: %s and %s", describe(a), describe(b))
}

// equal reports whether a is equal to one of the others.
func equal(a any, others ...any) (bool, error) {
	if len(others) == 0 {
		return false, errors.New("missing argument for comparison")
	}
	for _, b := range others {
		if same, err := equalTo(a, b); same || err != nil {
			return same, err
		}
	}
	return false, nil
}

var builtinEqual = template.Must(template.New("").Parse("{{ if eq .A .B }}same{{ end }}"))

// equalTo compares scalars by their values, and all else by the rules of text/template.
func equalTo(a, b any) (bool, error) {
	if same, alike := sameScalar(a, b); alike {
		return same, nil
	}
	if (isNull(a) || isNull(b)) && missing(a) && missing(b) { // the test for absence, also in a map of texts
		return true, nil
	}
	var out strings.Builder
	if err := builtinEqual.Execute(&out, struct{ A, B any }{emptied(native(a)), emptied(native(b))}); err != nil {
		return false, incompatible(a, b)
	}
	return out.Len() > 0, nil
}

// sameScalar compares two texts, numbers or truth values. Alike is false if they are something else, or of different kinds.
func sameScalar(a, b any) (same, alike bool) {
	if _, isText := b.(string); isText {
		a, b = b, a
	}
	if s, isText := a.(string); isText {
		if w, isWritten := b.(written); isWritten && w.number().ofYAML { // NO may be a country, and 1.10 a version
			return s == w.number().text, true
		}
		t, ok := b.(string)
		return s == t, ok
	}
	if x, isNumber := numberOf(a); isNumber {
		y, ok := numberOf(b)
		return ok && x.compare(y) == 0, ok
	}
	p, isTruth := truthOf(a)
	q, ok := truthOf(b)
	return p == q, isTruth && ok
}

// same reports whether two values are equal, with all that they hold.
func same(a, b any) bool {
	if equal, alike := sameScalar(a, b); alike {
		return equal
	}
	if m, isMap := mapOf(a); isMap {
		n, ok := mapOf(b)
		return ok && maps.EqualFunc(m, n, same)
	}
	if list, isList := a.([]any); isList {
		other, ok := b.([]any)
		return ok && slices.EqualFunc(list, other, same)
	}
	return reflect.DeepEqual(native(a), native(b))
}

// emptied returns a list or map without its content, on which no comparison depends, and anything else as it is.
func emptied(v any) any {
	switch value := reflect.ValueOf(v); {
	case value.Kind() == reflect.Map && !value.IsNil():
		return reflect.MakeMap(value.Type()).Interface()
	case value.Kind() == reflect.Slice:
		return value.Slice(0, 0).Interface()
	}
	return v
}

// container returns a text, list or map.
func container(v any) (reflect.Value, error) {
	if missing(v) {
		return reflect.Value{}, errArgument
	}
	c := reflect.ValueOf(v)
	if !isList(v) && c.Kind() != reflect.String && c.Kind() != reflect.Map {
		return c, fmt.Errorf("want a text, a list or a map, not %s", describe(v))
	}
	return c, nil
}

func isList(v any) bool {
	_, isScalar := v.(written)
	return !isScalar && reflect.ValueOf(v).Kind() == reflect.Slice
}

func length(v any) (int, error) {
	c, err := container(v)
	if err != nil {
		return 0, err
	}
	return c.Len(), nil
}

// position returns an index from 0 up to and with the last.
func position(v any, last int) (int, error) {
	i, ok := wholeOf(v)
	switch {
	case missing(v):
		return 0, errArgument
	case !ok:
		return 0, fmt.Errorf("want a whole number as the index, not %s", describe(v))
	case i < 0 || i > int64(last):
		return 0, errors.New("index out of range")
	}
	return int(i), nil
}

func index(v any, indexes ...any) (any, error) {
	for _, at := range indexes {
		c, err := container(v)
		if err != nil {
			return nil, err
		}
		if c.Kind() != reflect.Map {
			i, err := position(at, c.Len()-1)
			if err != nil {
				return nil, err
			}
			v = c.Index(i).Interface()
			continue
		}
		name, ok := textOf(at)
		if !ok {
			return nil, fmt.Errorf("want a text as the name, not %s", describe(at))
		}
		v = field(c, name)
	}
	return v, nil
}

// field returns an entry of a map, which may be absent.
func field(m reflect.Value, name string) any {
	if entry := m.MapIndex(reflect.ValueOf(name)); entry.IsValid() {
		return entry.Interface()
	}
	if m.Type().Elem().Kind() == reflect.String {
		return noText("")
	}
	return nil
}

func slice(v any, indexes ...any) (any, error) {
	c, err := container(v)
	if err != nil {
		return nil, err
	}
	if c.Kind() == reflect.Map || len(indexes) > 3 {
		return nil, errors.New("want a text or a list, and up to three indexes")
	}
	ends := [3]int{0, c.Len()} // a third index is the capacity, which no template can observe
	for i, at := range indexes {
		ends[i], err = position(at, c.Len())
		if err != nil {
			return nil, err
		}
	}
	if ends[0] > ends[1] {
		return nil, errors.New("the first index is larger than the second")
	}
	return c.Slice(ends[0], ends[1]).Interface(), nil
}

// describe names the kind of a value for an error.
func describe(v any) string {
	_, isNumber := numberOf(v)
	_, isTruth := truthOf(v)
	_, isTime := v.(time.Time)
	switch kind := reflect.ValueOf(v).Kind(); {
	case missing(v):
		return "something that is " + errAbsent.Error()
	case isNumber:
		return "a number"
	case isTruth:
		return "a truth value"
	case isTime:
		return "a time"
	case kind == reflect.String:
		return "a text"
	case kind == reflect.Slice:
		return "a list"
	case kind == reflect.Map:
		return "a map"
	}
	return "an object with fields"
}
