package template

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"encoding/base32"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"time"
	"unicode"
)

// strictSprigs returns replacements for the functions of sprig that turn their failure into a text or zero, or tell numbers apart by
// their Go types. They give the same result wherever that of sprig is right.
func strictSprigs(sprig template.FuncMap) template.FuncMap {
	functions := template.FuncMap{
		"atoi": atoi, "int": toInt, "int64": toInt64, "float64": toFloat, "toDecimal": fromOctal,
		"add":  func(all ...any) (number, error) { return foldWhole(sum.apply)(0, all...) },
		"add1": func(v any) (number, error) { return foldWhole(sum.apply)(v, 1) },
		"sub":  func(a, b any) (number, error) { return foldWhole(difference.apply)(a, b) },
		"mod":  func(a, b any) (number, error) { return foldWhole(remainder.apply)(a, b) },
		"mul":  foldWhole(product.apply), "max": foldWhole(maximum), "biggest": foldWhole(maximum), "min": foldWhole(minimum),
		"div": func(a, b any) (number, error) {
			dividend, err := toInt64(a) // its fraction cannot change the result
			if err != nil {
				return number{}, err
			}
			return foldWhole(quotient.apply)(dividend, b)
		},
		"round": rounding(sprig["round"]),

		"duration": duration, "durationRound": roundingDuration(sprig["durationRound"]), "toDate": sprig["mustToDate"],

		"b64dec": base64Decode, "b32dec": base32Decode, "decryptAES": decryptAES,
		"derivePassword": checked(sprig["derivePassword"], func(args []any) error {
			if !slices.Contains([]any{"maximum", "long", "medium", "short", "basic", "pin"}, args[1]) {
				return errors.New("want the type maximum, long, medium, short, basic or pin")
			}
			return nil
		}),
		"fromJson": func(s string) (any, error) {
			if s == "" {
				return null(nil), nil
			}
			return unmarshal[any](s)
		},
		"squote": squote, "nospace": nospace, "initials": initials,

		"dict": dict, "get": get, "deepCopy": deepCopy, "deepEqual": same, "merge": merge(false), "mergeOverwrite": merge(true),
		"has": has, "uniq": uniq, "without": without, "slice": sliceList,
		"chunk": checked(sprig["chunk"], listAt(1)), "concat": concat,
		"sortAlpha": func(list any) []string { return slices.Sorted(slices.Values(texts(list))) },
		"toStrings": texts,

		"typeOf": typeOf, "kindOf": kindOf,
		"typeIs":     func(name string, v any) bool { return name == typeOf(v) },
		"typeIsLike": func(name string, v any) bool { return name == typeOf(v) || "*"+name == typeOf(v) },
		"kindIs":     func(name string, v any) bool { return name == kindOf(v) },
	}
	for name := range strings.FieldsSeq("addf add1f subf divf mulf maxf minf ceil floor") {
		functions[name] = withFloats(sprig[name])
	}
	return functions
}

func typeOf(v any) string { return fmt.Sprintf("%T", native(v)) }
func kindOf(v any) string { return reflect.ValueOf(native(v)).Kind().String() }

// toNumber converts a number, a truth value or a text.
func toNumber(v any, parse func(string) (number, error)) (number, error) {
	if n, ok := numberOf(v); ok {
		return n, nil
	}
	if truth, ok := truthOf(v); ok {
		return map[bool]number{true: {float: 1}}[truth], nil
	}
	if text, ok := v.(string); ok && text != "" {
		return parse(text)
	}
	return number{}, errNumber
}

// parseInteger reads a text as sprig does, with prefixes such as 0x. It refuses one that would be another number as octal.
func parseInteger(s string) (number, error) {
	if digits, zeros, ok := strings.Cut(s, "."); ok && strings.Trim(zeros, "0") == "" {
		s = digits
	}
	decimal, errDecimal := strconv.ParseInt(s, 10, 64)
	prefixed, errPrefixed := strconv.ParseInt(s, 0, 64)
	switch {
	case errDecimal == nil && errPrefixed == nil && decimal != prefixed:
		return number{}, errors.New("it begins with 0: read a decimal number with sprig_atoi, and an octal one with sprig_toDecimal")
	case errDecimal == nil:
		return fromInt(decimal, integer), nil
	case errPrefixed == nil:
		return fromInt(prefixed, integer), nil
	}
	return number{}, notNumber(s)
}

// toInt64 drops the fraction of a number.
func toInt64(v any) (int64, error) {
	n, err := toNumber(v, parseInteger)
	i, fits := n.int64()
	if err == nil && !fits && (math.Abs(n.float) >= exactFloats || !finite(n.float)) {
		return 0, errNotWhole
	}
	return i, err
}

func toInt(v any) (int, error) {
	i, err := toInt64(v)
	if int64(int(i)) != i {
		return 0, errNotWhole
	}
	return int(i), err
}

func toFloat(v any) (number, error) {
	n, err := toNumber(v, parseFloat)
	if err != nil {
		return n, err
	}
	return sum.apply(n, number{kind: fraction})
}

func fromOctal(s string) (int64, error) {
	n, err := strconv.ParseInt(s, 8, 64)
	if err != nil {
		return 0, errors.New("it is not an octal number")
	}
	return n, nil
}

// foldWhole returns a function that combines whole numbers from left to right.
func foldWhole(combine func(a, b number) (number, error)) func(first any, more ...any) (number, error) {
	return func(first any, more ...any) (number, error) {
		result, err := toWhole(first)
		for i := 0; i < len(more) && err == nil; i++ {
			var n number
			n, err = toWhole(more[i])
			if err == nil {
				result, err = combine(result, n)
			}
		}
		return result, err
	}
}

func toWhole(v any) (number, error) {
	n, err := toNumber(v, parseInteger)
	if digits, isLarge := n.large(); isLarge {
		return fromBig(digits, integer), nil
	}
	i, fits := n.int64()
	if err == nil && !fits {
		err = errors.New("a number has a fraction: round it, or use a function such as sprig_addf or sprig_mulf")
	}
	return fromInt(i, integer), err
}

// toExactFloat converts a value for the functions of sprig that calculate with floats.
func toExactFloat(v any) (float64, error) {
	n, err := toFloat(v)
	if err == nil && n.compare(fromFloat(n.float, fraction)) != 0 {
		err = errors.New("a number has too many digits for a float")
	}
	return n.float, err
}

// withFloats returns a function of sprig that gets its arguments as floats.
func withFloats(fn any) any {
	return func(args ...any) (float64, error) {
		in := make([]reflect.Value, len(args))
		for i, arg := range args {
			f, err := toExactFloat(arg)
			if err != nil {
				return 0, err
			}
			in[i] = reflect.ValueOf(f)
		}
		f := reflect.ValueOf(fn)
		if t := f.Type(); len(in) != t.NumIn() && (!t.IsVariadic() || len(in) < t.NumIn()-1) {
			return 0, errors.New("wrong number of arguments")
		}
		return f.Call(in)[0].Float(), nil
	}
}

// rounding returns round. That of sprig rounds all negative numbers down.
func rounding(fn any) any {
	round := fn.(func(any, int, ...float64) float64) //nolint:forcetypeassert // it is part of sprig's interface
	return func(v any, places int, from ...float64) (float64, error) {
		f, err := toExactFloat(v)
		return math.Copysign(round(math.Abs(f), places, from...), f), err
	}
}

func duration(seconds any) (string, error) {
	n, err := toNumber(seconds, func(s string) (number, error) {
		i, err := atoi(s)
		return fromInt(int64(i), integer), err
	})
	i, fits := n.int64()
	if err != nil || !fits || math.Abs(n.float) > math.MaxInt64/float64(time.Second) {
		return "", errors.New("want a whole number of seconds")
	}
	return (time.Duration(i) * time.Second).String(), nil
}

// roundingDuration returns durationRound. It takes no time, since the result would be another one at each rendering.
func roundingDuration(fn any) any {
	round := fn.(func(any) string) //nolint:forcetypeassert // it is part of sprig's interface
	return func(v any) (string, error) {
		nanoseconds, ok := wholeOf(v)
		if text, isText := v.(string); isText {
			d, err := time.ParseDuration(text)
			nanoseconds, ok = int64(d), err == nil
		}
		if !ok {
			return "", errors.New("want a duration such as 2h10m, or nanoseconds")
		}
		return round(nanoseconds), nil
	}
}

func base32Decode(s string) (string, error) {
	b, err := base32.StdEncoding.DecodeString(s)
	if err != nil {
		return "", errors.New("it is not valid base32")
	}
	return string(b), nil
}

// decryptAES undoes sprig's encryptAES. The padding is the only sign of a wrong password, and sprig does not check it.
func decryptAES(password, encoded string) (string, error) {
	if encoded == "" {
		return "", nil
	}
	wrong := errors.New("the password is wrong, or the text is not that of encryptAES")
	key := make([]byte, 32)
	copy(key, password)
	block, _ := aes.NewCipher(key) // the length is valid
	text, err := base64Decode(encoded)
	if err != nil || len(text) < 2*aes.BlockSize || len(text)%aes.BlockSize != 0 {
		return "", wrong
	}
	plain := []byte(text[aes.BlockSize:])
	cipher.NewCBCDecrypter(block, []byte(text[:aes.BlockSize])).CryptBlocks(plain, plain)
	last := plain[len(plain)-1]
	plain, padded := bytes.CutSuffix(plain, bytes.Repeat([]byte{last}, int(last)))
	if !padded || last == 0 || last > aes.BlockSize {
		return "", wrong
	}
	return string(plain), nil
}

// squote refuses an apostrophe, because shells, YAML and SQL escape it in different ways.
func squote(values ...any) (string, error) {
	words := make([]string, len(values))
	for i, v := range values {
		text := fmt.Sprint(v)
		if strings.Contains(text, "'") {
			return "", errors.New("the text has an apostrophe, which would end the quotation: use shellQuote for a shell, or write it as JSON")
		}
		words[i] = "'" + text + "'"
	}
	return strings.Join(words, " "), nil
}

// nospace and initials of sprig take each byte for a character.

func nospace(s string) string { return strings.Join(strings.Fields(s), "") }

func initials(s string) string {
	var first strings.Builder
	inWord := false
	for _, c := range s {
		if !inWord && !unicode.IsSpace(c) {
			first.WriteRune(c)
		}
		inWord = !unicode.IsSpace(c)
	}
	return first.String()
}

// texts returns the elements of a list, or one other value, as they print.
func texts(list any) []string {
	if texts, ok := list.([]string); ok {
		return texts
	}
	all, err := elements(list)
	if err != nil {
		all = []any{list}
	}
	printed := make([]string, len(all))
	for i, v := range all {
		text, ok := textOf(v)
		if !ok {
			text = fmt.Sprint(v)
		}
		printed[i] = text
	}
	return printed
}

func get(m map[string]any, name string) any {
	if v, there := m[name]; there {
		return v
	}
	return noText("")
}

// listAt returns a check that an argument is a list. sprig would take a written for one.
func listAt(i int) func(args []any) error {
	return func(args []any) error {
		if !isList(args[i]) {
			return fmt.Errorf("want a list, not %s", describe(args[i]))
		}
		return nil
	}
}

func concat(lists ...any) (all []any, err error) {
	for _, list := range lists {
		more, err := elements(list)
		if err != nil {
			return nil, err
		}
		all = append(all, more...)
	}
	return all, nil
}

func sliceList(list any, indexes ...any) (any, error) {
	all, err := elements(list)
	if err != nil || len(all) == 0 {
		return all, err
	}
	for i := range indexes {
		indexes[i], err = toInt(indexes[i])
		if err != nil {
			return nil, err
		}
	}
	return slice(list, indexes...)
}

// maxCompared is the length of the lists whose elements are all compared with each other.
const maxCompared = 10_000

func shortList(list any) ([]any, error) {
	all, err := elements(list)
	if len(all) > maxCompared {
		return nil, fmt.Errorf("want lists of up to %d elements", maxCompared)
	}
	return all, err
}

func uniq(list any) (kept []any, err error) {
	all, err := shortList(list)
	for _, v := range all {
		if !among(kept, v) {
			kept = append(kept, v)
		}
	}
	return kept, err
}

func without(list any, omit ...any) ([]any, error) {
	all, err := shortList(list)
	if _, tooMany := shortList(omit); tooMany != nil {
		return nil, tooMany
	}
	return slices.DeleteFunc(slices.Clone(all), func(v any) bool { return among(omit, v) }), err
}
