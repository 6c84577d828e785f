package template

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/big"
	"reflect"
	"strconv"
	"strings"
)

// number is what every function sees of a number, whether it comes from JSON, YAML, a text, the template or a calculation.
type number struct {
	text   string  // as it was written; empty: float is the exact value, and whole
	float  float64 // the nearest one
	kind   numberKind
	ofYAML bool // text may have the forms of YAML, such as 0644 and 1_000
}

// numberKind says how a number divides, and how TOML writes it. A result has the larger kind of its operands.
type numberKind uint8

const (
	integer    numberKind = iota // 7 by 2 is 3
	jsonWhole                    // 7 by 2 is 3.5, but it is written as an integer
	fraction                     // 7 by 2 is 3.5
	truthValue                   // not a number: see written
)

const (
	exactFloats = 1 << 52 // below this, sums, products and quotients of whole floats are exact
	maxDigits   = 1000    // of a number that is compared or calculated with exactly; longer ones count as their float
)

var (
	errNumber   = errors.New("it is not a number")
	errNotWhole = errors.New("it is not a whole number of up to 64 bits")
	errByZero   = errors.New("it divides by zero")
)

// numberOf returns a value as a number; false if it is none.
func numberOf(v any) (number, bool) {
	switch v := v.(type) {
	case written:
		return v.number(), v.number().kind != truthValue
	case whole:
		return fromInt(int64(v), jsonWhole), true
	}
	switch n := reflect.ValueOf(v); {
	case n.CanInt():
		return fromInt(n.Int(), integer), true
	case n.CanUint():
		return fromBig(new(big.Int).SetUint64(n.Uint()), integer), true
	case n.CanFloat():
		return fromFloat(n.Float(), fraction), true
	}
	return number{}, false
}

func fromInt(i int64, kind numberKind) number {
	if -exactFloats < i && i < exactFloats {
		return number{float: float64(i), kind: kind}
	}
	return number{text: strconv.FormatInt(i, 10), float: float64(i), kind: kind}
}

func fromBig(i *big.Int, kind numberKind) number {
	if i.IsInt64() {
		return fromInt(i.Int64(), kind)
	}
	f, _ := i.Float64()
	return number{text: i.String(), float: f, kind: kind}
}

func fromFloat(f float64, kind numberKind) number {
	if f == math.Trunc(f) && math.Abs(f) < exactFloats {
		return fromInt(int64(f), kind)
	}
	return number{text: strconv.FormatFloat(f, 'f', -1, 64), float: f, kind: fraction}
}

func finite(f float64) bool { return !math.IsInf(f, 0) && !math.IsNaN(f) }

// value returns a calculated number as a template holds it.
func (n number) value() any {
	small, fits := n.int64()
	switch {
	case fits && n.kind == integer:
		return small
	case fits && n.kind == jsonWhole:
		return whole(small)
	}
	return write(n)
}

func (n number) String() string {
	if n.text == "" {
		return strconv.FormatInt(int64(n.float), 10)
	}
	return n.text
}

// exact returns the value with all its digits. The number must be finite.
func (n number) exact() *big.Rat {
	// With a float other than zero, the length of the text bounds its exponent.
	if n.text != "" && n.float != 0 && len(n.text) <= maxDigits {
		text := strings.ReplaceAll(n.text, "_", "")
		if i, ok := new(big.Int).SetString(text, 0); ok && n.kind == integer {
			return new(big.Rat).SetInt(i)
		}
		if r, ok := new(big.Rat).SetString(text); ok {
			return r
		}
	}
	return new(big.Rat).SetFloat64(n.float)
}

// large returns a whole number that a float may not hold exactly; false for all other numbers.
func (n number) large() (*big.Int, bool) {
	if math.Abs(n.float) < exactFloats || !finite(n.float) {
		return nil, false
	}
	r := n.exact()
	return r.Num(), r.IsInt()
}

// int64 returns a whole number; false if it has a fraction or does not fit.
func (n number) int64() (int64, bool) {
	if digits, isLarge := n.large(); isLarge {
		return digits.Int64(), digits.IsInt64()
	}
	return int64(n.float), n.float == math.Trunc(n.float) && math.Abs(n.float) < exactFloats
}

// wholeOf returns a value that is a whole number.
func wholeOf(v any) (int64, bool) {
	n, isNumber := numberOf(v)
	i, fits := n.int64()
	return i, isNumber && fits
}

// compare orders two numbers by their values.
func (n number) compare(m number) int {
	if n.float != m.float || math.Abs(n.float) < exactFloats || !finite(n.float) {
		return cmp.Compare(n.float, m.float)
	}
	return n.exact().Cmp(m.exact())
}

// operation calculates with two numbers.
type operation struct {
	float   func(a, b float64) float64
	exact   func(result, a, b *big.Int) *big.Int // for whole numbers that are too large for floats
	divides bool
}

var (
	sum        = operation{func(a, b float64) float64 { return a + b }, (*big.Int).Add, false}
	difference = operation{func(a, b float64) float64 { return a - b }, (*big.Int).Sub, false}
	product    = operation{func(a, b float64) float64 { return a * b }, (*big.Int).Mul, false}
	quotient   = operation{func(a, b float64) float64 { return a / b }, (*big.Int).Quo, true}
	remainder  = operation{math.Mod, (*big.Int).Rem, false}
)

func (o operation) apply(a, b number) (number, error) {
	f, kind := o.float(a.float, b.float), max(a.kind, b.kind)
	switch {
	case !finite(f) && b.float == 0:
		return number{}, errByZero
	case !finite(f) || !finite(a.float) || !finite(b.float):
		return number{}, errNotFinite
	case max(math.Abs(a.float), math.Abs(b.float), math.Abs(f)) >= exactFloats:
		x, y := a.exact(), b.exact()
		hasFraction := o.divides && kind != integer && !new(big.Rat).Quo(x, y).IsInt()
		if x.IsInt() && y.IsInt() && !hasFraction {
			return fromBig(o.exact(new(big.Int), x.Num(), y.Num()), kind), nil
		}
	case kind == integer:
		f = math.Trunc(f)
	}
	return fromFloat(f, kind), nil
}

// piped is apply for consul-template: the first operand comes last, as a pipe hands it over.
func (o operation) piped(b, a number) (number, error) { return o.apply(a, b) }

func minimum(b, a number) (number, error) {
	if a.compare(b) < 0 {
		return calculated(a)
	}
	return calculated(b)
}

func maximum(b, a number) (number, error) {
	if a.compare(b) > 0 {
		return calculated(a)
	}
	return calculated(b)
}

// calculated returns a number in plain digits, like every result.
func calculated(n number) (number, error) { return sum.apply(n, number{}) }

// The parsers of consul-template return zero for an empty text. See required for when a template may rely on that.

func parseBool(s string) (bool, error) {
	v, err := strconv.ParseBool(cmp.Or(s, "false"))
	if err != nil {
		return false, errors.New("it is neither true nor false")
	}
	return v, nil
}

func parseFloat(s string) (number, error) {
	f, err := strconv.ParseFloat(cmp.Or(s, "0"), 64)
	if err != nil || !finite(f) {
		return number{}, notNumber(s)
	}
	return calculated(number{text: s, float: f, kind: fraction})
}

func parseInt(s string) (int64, error) {
	n, err := atoi(cmp.Or(s, "0"))
	return int64(n), err
}

func parseUint(s string) (number, error) {
	u, err := strconv.ParseUint(cmp.Or(s, "0"), 10, 64)
	if err != nil {
		return number{}, notNumber(s)
	}
	n, _ := numberOf(u)
	return n, nil
}

func atoi(s string) (int, error) {
	n, err := strconv.Atoi(s)
	if err != nil {
		return 0, notNumber(s)
	}
	return n, nil
}

// notNumber returns the error for a text that is not a number.
func notNumber(s string) error {
	if s != strings.TrimSpace(s) {
		return fmt.Errorf("%w: it has white space at an end, such as the line end of echo; trim it first", errNumber)
	}
	return errNumber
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
		n, ok := wholeOf(b)
		if s, isText := b.(string); isText {
			parsed, err := parseInt(s)
			n, ok = parsed, err == nil
		}
		if !ok {
			return nil, errNotWhole
		}
		ends[i] = n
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
