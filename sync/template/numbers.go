package template

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
)

// A number of JSON is a float64, as in consul-template and confd. From a million up a float64 prints with an exponent, and from 2^53 up
// it loses digits. So such whole numbers keep their digits, and become a float64 only where a template calculates or compares.

// whole is a whole number of JSON in decimal digits. It is at least a million or at most minus a million, and fits a float64.
type whole string

func (w whole) float() float64 {
	f, _ := strconv.ParseFloat(string(w), 64) // withNumbers has checked it
	return f
}

func (w whole) String() string { return string(w) }

// Format prints the digits for %v, and the float64 for all other verbs.
func (w whole) Format(s fmt.State, verb rune) {
	_, precision := s.Precision()
	if verb == 'v' && !precision && !s.Flag('#') {
		fmt.Fprintf(s, fmt.FormatString(s, 's'), string(w))
		return
	}
	fmt.Fprintf(s, fmt.FormatString(s, verb), w.float())
}

func (w whole) MarshalJSON() ([]byte, error) { return []byte(w), nil }

// MarshalTOML writes a float, as for smaller numbers.
func (w whole) MarshalTOML() ([]byte, error) { return []byte(w + ".0"), nil }

func (w whole) MarshalYAML() (any, error) { return w.integer(), nil }

// integer returns an int64 or uint64, or the float64 if the number fits neither.
func (w whole) integer() any {
	if n, err := strconv.ParseInt(string(w), 10, 64); err == nil {
		return n
	}
	if n, err := strconv.ParseUint(string(w), 10, 64); err == nil {
		return n
	}
	return w.float()
}

// withNumbers replaces each json.Number in a parsed value by a float64 or a whole. It changes lists and maps in place.
func withNumbers(v any) (_ any, err error) {
	switch v := v.(type) {
	case json.Number:
		f, err := v.Float64()
		switch size := math.Abs(f); {
		case err != nil, size < 1e6:
			return f, err
		case !strings.ContainsAny(string(v), ".eE"):
			return whole(v), nil
		case f == math.Trunc(f) && size < 1e21:
			return whole(strconv.FormatFloat(f, 'f', -1, 64)), nil
		}
		return f, nil
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = withNumbers(v[i])
		}
	case map[string]any:
		for key, element := range v {
			v[key], err = withNumbers(element)
			if err != nil {
				break
			}
		}
	}
	return v, err
}

// asFloat returns a whole as a float64, and anything else as it is.
func asFloat(v any) any {
	if w, ok := v.(whole); ok {
		return w.float()
	}
	return v
}

// asWhole returns a float64 as parsed JSON would have it, and anything else as it is.
func asWhole(v any) any {
	if f, ok := v.(float64); ok {
		v, _ = withNumbers(json.Number(strconv.FormatFloat(f, 'f', -1, 64))) // it was a float64
	}
	return v
}

// Functions of sprig that look at the type of a number, and would not know a whole.
var (
	takeFloats = strings.Fields(`add add1 sub div mod mul max min biggest addf add1f subf divf mulf maxf minf ceil floor round float64
		typeOf typeIs typeIsLike kindOf kindIs durationRound deepEqual`)
	takeIntegers = []string{"int", "int64"}
)

// converting returns a function that passes its arguments through convert if they are of the type whole.
func converting(fn any, convert func(whole) any) any {
	f := reflect.ValueOf(fn)
	return reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
		all := spread(f.Type(), args)
		for i, arg := range all {
			switch {
			case !arg.IsValid(): // null
				all[i] = reflect.Zero(reflect.TypeFor[any]())
			case arg.Type() == reflect.TypeFor[whole]():
				all[i] = reflect.ValueOf(convert(whole(arg.String())))
			}
		}
		return f.Call(all)
	}).Interface()
}

// ordering returns lt, le, gt or ge. They follow the rules of text/template, whose own functions would compare a whole as a text.
func ordering(holds func(order int) bool) func(a, b any) (bool, error) {
	return func(a, b any) (bool, error) {
		x, y := reflect.ValueOf(asFloat(a)), reflect.ValueOf(asFloat(b))
		switch {
		case x.CanFloat() && y.CanFloat():
			return holds(cmp.Compare(x.Float(), y.Float())), nil
		case x.CanInt() && y.CanInt():
			return holds(cmp.Compare(x.Int(), y.Int())), nil
		case x.CanUint() && y.CanUint():
			return holds(cmp.Compare(x.Uint(), y.Uint())), nil
		case x.CanInt() && y.CanUint():
			return holds(compareMixed(x.Int(), y.Uint())), nil
		case x.CanUint() && y.CanInt():
			return holds(-compareMixed(y.Int(), x.Uint())), nil
		case x.Kind() == reflect.String && y.Kind() == reflect.String:
			return holds(cmp.Compare(x.String(), y.String())), nil
		case !x.IsValid() || !y.IsValid() || x.Kind() == y.Kind():
			return false, errors.New("invalid type for comparison")
		}
		return false, fmt.Errorf("incompatible types for comparison: %s and %s", x.Type(), y.Type())
	}
}

func compareMixed(a int64, b uint64) int {
	if a < 0 {
		return -1
	}
	return cmp.Compare(uint64(a), b)
}
