package template

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"dario.cat/mergo"
	"github.com/BurntSushi/toml"
	"go.yaml.in/yaml/v2"
)

// Functions of numbers, lists and maps, and those that read and write them. Their errors quote no argument.

var errNumber = errors.New("it is not a number")

func parseBool(s string) (bool, error) {
	if s == "" {
		return false, nil
	}
	v, err := strconv.ParseBool(s)
	if err != nil {
		return false, errors.New("it is neither true nor false")
	}
	return v, nil
}

func parseFloat(s string) (float64, error) {
	return parseNumber(s, func(s string) (float64, error) { return strconv.ParseFloat(s, 64) })
}

func parseInt(s string) (int64, error) {
	return parseNumber(s, func(s string) (int64, error) { return strconv.ParseInt(s, 10, 64) })
}

func parseUint(s string) (uint64, error) {
	return parseNumber(s, func(s string) (uint64, error) { return strconv.ParseUint(s, 10, 64) })
}

// parseNumber returns 0 for an empty text.
func parseNumber[T any](s string, parse func(string) (T, error)) (v T, err error) {
	if s == "" {
		return v, nil
	}
	v, err = parse(s)
	if err != nil {
		return v, errNumber
	}
	return v, nil
}

func parseJSON(s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	return unmarshal[any](s)
}

func parseObject(s string) (map[string]any, error) { return unmarshal[map[string]any](s) }
func parseArray(s string) ([]any, error)           { return unmarshal[[]any](s) }

func unmarshal[T any](s string) (v T, err error) {
	if err := parseable(s, maxItems, ",", "[", "{"); err != nil {
		return v, err
	}
	invalid := &syntaxError{text: s, format: "JSON of this kind"}
	d := json.NewDecoder(strings.NewReader(s))
	d.UseNumber()
	if err := d.Decode(&v); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			invalid.line = lineAt(s, int(syntax.Offset)-1) // the offset is after the wrong byte
		} else if errors.Is(err, io.ErrUnexpectedEOF) {
			invalid.line = lineAt(s, len(s)-1)
		}
		return v, invalid
	}
	if rest := strings.TrimLeft(s[d.InputOffset():], " \t\r\n"); rest != "" {
		invalid.line = lineAt(s, len(s)-len(rest))
		return v, invalid
	}
	parsed, err := withNumbers(v)
	if err != nil {
		return v, invalid
	}
	v, _ = parsed.(T) // null is no T
	return v, nil
}

// parseYAML reads YAML 1.1, as consul-template does: yes, no, on and off are truth values.
func parseYAML(s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	if err := parseable(s, maxItems/2, "\n", ",", "[", "{", "- ", "? ", ": "); err != nil {
		return nil, err
	}
	var v any
	if err := yaml.Unmarshal([]byte(s), &v); err != nil {
		invalid := &syntaxError{text: s, format: "YAML"}
		_, _ = fmt.Sscanf(err.Error(), "yaml: line %d:", &invalid.line) // not every error names one
		return nil, invalid
	}
	if err := measure(reflect.ValueOf(&v), maxRead); err != nil { // aliases make much of little
		return nil, err
	}
	return stringKeys(v), nil
}

// stringKeys returns a value of YAML with maps that other functions take, where all keys are texts.
func stringKeys(v any) any {
	switch v := v.(type) {
	case []any:
		for i := range v {
			v[i] = stringKeys(v[i])
		}
	case map[any]any:
		texts := make(map[string]any, len(v))
		for key, value := range v {
			v[key] = stringKeys(value)
			if name, ok := key.(string); ok {
				texts[name] = v[key]
			}
		}
		if len(texts) == len(v) {
			return texts
		}
		return mixed(v)
	}
	return v
}

// mixed is a map whose keys are not all texts. Templates walk through numbers in their order.
type mixed map[any]any

// MarshalJSON makes texts of the keys, as JSON needs them.
func (m mixed) MarshalJSON() ([]byte, error) {
	texts := make(map[string]any, len(m))
	for key, value := range m {
		texts[fmt.Sprint(key)] = value
	}
	var out bytes.Buffer
	e := json.NewEncoder(&out)
	e.SetEscapeHTML(false) // that is up to the caller
	err := e.Encode(texts)
	return out.Bytes(), err
}

// toJSON returns a function that writes JSON, with plain also <, > and & as they are.
func toJSON(pretty, plain bool) func(any) (string, error) {
	return func(v any) (string, error) {
		if err := measure(reflect.ValueOf(&v), 2*MaxText); err != nil {
			return "", err
		}
		var out bytes.Buffer
		e := json.NewEncoder(&out)
		e.SetEscapeHTML(!plain)
		if err := e.Encode(v); err != nil {
			return "", errors.New("it cannot be written as JSON")
		}
		if pretty {
			return indentJSON(out.Bytes())
		}
		return strings.TrimSuffix(out.String(), "\n"), nil
	}
}

// indentJSON indents JSON if the result is not too long: the spaces grow with the square of the depth.
func indentJSON(b []byte) (string, error) {
	size, depth, quoted := len(b), 0, false
	for i := 0; i < len(b); i++ {
		switch c := b[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '[', c == '{':
			depth++
			size += 2 * depth
		case c == ']', c == '}':
			depth--
			size += 2 * depth
		case c == ',':
			size += 2 * depth
		}
		if size > 2*MaxText {
			return "", errLong
		}
	}
	var out bytes.Buffer
	if err := json.Indent(&out, bytes.TrimSpace(b), "", "  "); err != nil {
		return "", err
	}
	return out.String(), nil
}

func toYAML(v any) (string, error) {
	return encode(v, func(to io.Writer) error {
		e := yaml.NewEncoder(to)
		return errors.Join(e.Encode(v), e.Close())
	})
}

func toTOML(v any) (string, error) {
	return encode(v, func(to io.Writer) error { return toml.NewEncoder(to).Encode(v) })
}

// encode returns what a function writes of a value.
func encode(v any, write func(io.Writer) error) (string, error) {
	if err := measure(reflect.ValueOf(&v), 2*MaxText); err != nil {
		return "", err
	}
	var out capped
	err := write(&out)
	switch {
	case out.full: // the error may only quote that of the writer
		return "", errLong
	case err != nil:
		return "", errors.New("it cannot be written in this format")
	}
	return strings.TrimSpace(out.text.String()), nil
}

// byKey groups pairs by the first segment of their keys.
func byKey(pairs []*Pair) map[string]map[string]*Pair {
	groups := map[string]map[string]*Pair{}
	for _, p := range pairs {
		top, key, more := strings.Cut(p.Key, "/")
		if !more {
			continue
		}
		if groups[top] == nil {
			groups[top] = map[string]*Pair{}
		}
		below := *p
		below.Key = key
		groups[top][key] = &below
	}
	return groups
}

// explode makes nested maps of keys with slashes.
func explode(pairs []*Pair) (map[string]any, error) {
	flat := make(map[string]any, len(pairs))
	for _, p := range pairs {
		flat[p.Key] = p.Value
	}
	return explodeMap(flat)
}

func explodeMap(flat map[string]any) (map[string]any, error) {
	top, made := map[string]any{}, 0
	for _, key := range slices.Sorted(maps.Keys(flat)) {
		if strings.Count(key, "/") > maxNested {
			return nil, errNested
		}
		if made > maxRead/mapOverhead {
			return nil, errTooLarge
		}
		at, segments := top, strings.Split(key, "/")
		for _, s := range segments[:len(segments)-1] {
			if at[s] == nil {
				at[s] = map[string]any{}
				made++
			}
			next, ok := at[s].(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%s has a value, and others below it", s)
			}
			at = next
		}
		if last := segments[len(segments)-1]; last != "" {
			at[last] = flat[key]
		}
	}
	return top, nil
}

func mergeMap(to, from map[string]any) (map[string]any, error) { return merge(to, from) }

func mergeMapWithOverride(to, from map[string]any) (map[string]any, error) {
	return merge(to, from, mergo.WithOverride)
}

// merge adds the entries of a map to another, which templates use to collect maps in a loop.
func merge(to, from map[string]any, options ...func(*mergo.Config)) (map[string]any, error) {
	if err := mergo.Map(&to, from, options...); err != nil {
		return nil, errors.New("these maps do not fit together")
	}
	return to, nil
}

// in reports whether a list has an element, or a text contains another.
func in(list, v any) bool {
	all, one := reflect.ValueOf(asFloat(list)), reflect.ValueOf(asFloat(v))
	switch all.Kind() {
	case reflect.String:
		return one.Kind() == reflect.String && strings.Contains(all.String(), one.String())
	case reflect.Slice, reflect.Array:
		for i := range all.Len() {
			if same(all.Index(i), one) {
				return true
			}
		}
	}
	return false
}

func same(a, b reflect.Value) bool {
	if a.Kind() == reflect.Interface {
		a = reflect.ValueOf(asFloat(a.Interface()))
	}
	switch {
	case a.CanInt() && b.CanInt():
		return a.Int() == b.Int()
	case a.CanFloat() && b.CanFloat():
		return a.Float() == b.Float()
	}
	return a.Kind() == reflect.String && b.Kind() == reflect.String && a.String() == b.String()
}

// count returns how many of the values are in the list.
func count(values []any, list any) (n int) {
	for _, v := range values {
		if in(list, v) {
			n++
		}
	}
	return n
}

// loop returns the numbers from 0, or from the first of two, up to but without the last.
func loop(bounds ...any) ([]int64, error) {
	if len(bounds) == 1 {
		bounds = []any{0, bounds[0]}
	}
	if len(bounds) != 2 {
		return nil, fmt.Errorf("want one number or two, not %d", len(bounds))
	}
	var ends [2]int64
	for i, b := range bounds {
		if s, ok := b.(string); ok {
			n, err := parseInt(s)
			if err != nil {
				return nil, err
			}
			b = n
		}
		switch n := numberOf(b).(type) {
		case int64:
			ends[i] = n
		case uint64:
			ends[i] = int64(n) //nolint:gosec // it wraps around as in consul-template
		default:
			return nil, errNumber
		}
	}
	return span(ends[0], ends[1])
}

// span returns the numbers from the first up to but without the last.
func span[T int | int64](first, last T) ([]T, error) {
	if first < last && uint64(last)-uint64(first) > maxSteps { //nolint:gosec // the difference of two int64 fits
		return nil, errSteps
	}
	list := []T{}
	for n := first; n < last; n++ {
		list = append(list, n)
	}
	return list, nil
}

// numberOf returns a number as int64, uint64 or float64; nil if it is none.
func numberOf(v any) any {
	switch n := reflect.ValueOf(asFloat(v)); {
	case n.CanInt():
		return n.Int()
	case n.CanUint():
		return n.Uint()
	case n.CanFloat():
		return n.Float()
	}
	return nil
}

// arithmetic returns a function of two numbers, of which the second comes first, as a pipe hands it over. Two whole numbers make
// a whole one.
func arithmetic(signed func(a, b int64) int64, unsigned func(a, b uint64) uint64, float func(a, b float64) float64) func(b, a any) (any, error) {
	return func(b, a any) (any, error) {
		x, y := numberOf(a), numberOf(b)
		if x == nil || y == nil {
			return nil, errors.New("want two numbers; parseInt makes one of a text")
		}
		v, w := reflect.ValueOf(x), reflect.ValueOf(y)
		kind := reflect.TypeFor[int64]()
		switch {
		case v.CanFloat() || w.CanFloat():
			kind = reflect.TypeFor[float64]()
		case v.CanUint() && w.CanUint():
			kind = reflect.TypeFor[uint64]()
		}
		switch x := v.Convert(kind).Interface().(type) {
		case uint64:
			return unsigned(x, w.Uint()), nil
		case float64:
			return float(x, w.Convert(kind).Float()), nil
		}
		return signed(v.Convert(kind).Int(), w.Convert(kind).Int()), nil
	}
}

type numeric interface{ int64 | uint64 | float64 }

func add[T numeric](a, b T) T           { return a + b }
func subtract[T numeric](a, b T) T      { return a - b }
func multiply[T numeric](a, b T) T      { return a * b }
func divide[T numeric](a, b T) T        { return a / b }
func modulo[T int64 | uint64](a, b T) T { return a % b }

// less returns 1 if the first number is less than the other, and 0 if not.
func less[T numeric](a, b T) T {
	if a < b {
		return 1
	}
	return 0
}

var (
	sum        = arithmetic(add[int64], add[uint64], add[float64])
	difference = arithmetic(subtract[int64], subtract[uint64], subtract[float64])
	product    = arithmetic(multiply[int64], multiply[uint64], multiply[float64])
	quotient   = arithmetic(divide[int64], divide[uint64], divide[float64])
	remainder  = arithmetic(modulo[int64], modulo[uint64], math.Mod)
	isLess     = arithmetic(less[int64], less[uint64], less[float64])
)

// minimum and maximum return one of the two numbers as it is.
func minimum(b, a any) (any, error) {
	first, err := isLess(b, a)
	if err != nil || reflect.ValueOf(first).IsZero() {
		return numberOf(b), err
	}
	return numberOf(a), nil
}

func maximum(b, a any) (any, error) {
	second, err := isLess(a, b)
	if err != nil || reflect.ValueOf(second).IsZero() {
		return numberOf(b), err
	}
	return numberOf(a), nil
}
