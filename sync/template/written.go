package template

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// A template holds a number as a Go integer if that prints as it was written and is not from a document, and else as a whole or a
// written. Only numberOf, ranged and this file know the difference.

// whole is a whole number of JSON. Unlike other integers, it divides with a fraction.
type whole int64

// written is a number, or a truth value of YAML such as no, with its text. text/template, and sprig, decide by the Go type what is
// false, and only an empty slice is false and can still carry data. So the one element of 0.00 and no lies beyond the length.
type written []number

func write(n number) written {
	if n.float == 0 {
		return written{n}[:0]
	}
	return written{n}
}

func (w written) number() number { return w[:1][0] }

// textOf returns a text, or the text of a number or truth value.
func textOf(v any) (string, bool) {
	switch v := v.(type) {
	case string:
		return v, true
	case written:
		return v.number().String(), true
	case whole:
		return strconv.FormatInt(int64(v), 10), true
	case int, int64, uint64, bool:
		return fmt.Sprint(v), true
	}
	return "", false
}

// truthOf returns a truth value.
func truthOf(v any) (truth, ok bool) {
	if w, isWritten := v.(written); isWritten {
		return len(w) > 0, w.number().kind == truthValue
	}
	truth, ok = v.(bool)
	return truth, ok
}

// native returns a value with the Go type that it has in consul-template, for the functions that name types.
func native(v any) any {
	switch v := v.(type) {
	case null:
		return nil
	case noText:
		return ""
	case whole:
		return float64(v)
	case written:
		switch n := v.number(); n.kind {
		case truthValue:
			return n.float != 0
		case integer:
			return int(n.float)
		default:
			return n.float
		}
	}
	return v
}

// Format implements fmt.Formatter.
func (w whole) Format(s fmt.State, verb rune) {
	n, _ := numberOf(w)
	write(n).Format(s, verb)
}

// Format prints the text for %v, %s and %q, and the value for the verbs of numbers. Like fmt, it prints %! if the verb does not fit.
func (w written) Format(s fmt.State, verb rune) {
	n, format := w.number(), fmt.FormatString(s, verb)
	_, rounds := s.Precision()
	var value any
	switch {
	case verb == 'v' && rounds && n.kind != truthValue:
		value = n.float
	case verb == 'v' && n.text == "":
		value = int64(n.float)
	case verb == 'v':
		format, value = fmt.FormatString(s, 's'), n.text
	case verb == 's', verb == 'q':
		value = n.String()
	case n.kind == truthValue:
		value = n.float != 0
	case strings.ContainsRune("eEfFgG", verb):
		value = n.float
		if digits, isWhole := n.large(); isWhole {
			value = new(big.Float).SetInt(digits)
		}
	default:
		if small, fits := n.int64(); fits {
			value = small
		} else if digits, isWhole := n.large(); isWhole {
			value = digits
		} // else fmt complains of nil
	}
	fmt.Fprintf(s, format, value)
}

var errNotFinite = errors.New("the number is not finite")

// decimal returns a number in the form that JSON and TOML share. It returns false for other forms of YAML, such as 01067 and +49:
// the same value in other digits would be another zip code or phone number.
func (n number) decimal() (string, bool) {
	digits, negative := strings.CutPrefix(n.String(), "-")
	if strings.HasPrefix(digits, ".") {
		digits = "0" + digits
	}
	if negative {
		digits = "-" + digits
	}
	return digits, !n.ofYAML || json.Valid([]byte(digits))
}

// MarshalJSON implements json.Marshaler. As in the import, a number that JSON cannot write in the same way becomes a text.
func (w written) MarshalJSON() ([]byte, error) {
	n := w.number()
	digits, isDecimal := n.decimal()
	switch {
	case n.kind == truthValue:
		return strconv.AppendBool(nil, n.float != 0), nil
	case !finite(n.float):
		return nil, errNotFinite
	case !isDecimal:
		return strconv.AppendQuote(nil, n.text), nil
	}
	return []byte(digits), nil
}

// MarshalTOML implements toml.Marshaler.
func (w written) MarshalTOML() ([]byte, error) {
	n := w.number()
	if !finite(n.float) {
		return []byte(strings.ToLower(strconv.FormatFloat(n.float, 'g', -1, 64))), nil
	}
	text, err := w.MarshalJSON()
	if _, isDecimal := n.decimal(); !isDecimal || n.kind == truthValue || strings.ContainsAny(string(text), ".eE") {
		return text, err
	}
	if n.kind == fraction {
		return append(text, ".0"...), nil
	}
	if _, fits := n.int64(); !fits {
		return nil, errors.New("an integer of TOML has at most 64 bits")
	}
	return text, nil
}

// MarshalYAML implements yaml.Marshaler. A scalar of YAML stays as it is, so that each consumer reads what it would read in the source.
func (w written) MarshalYAML() (any, error) {
	n := w.number()
	mantissa, exponent, has := strings.Cut(strings.ToLower(n.text), "e")
	if n.ofYAML || !has {
		return verbatim(n.String()), nil
	}
	if i, isWhole := n.int64(); isWhole && i != 0 {
		return i, nil
	}
	// YAML 1.1 reads an exponent only after a point, and with a sign.
	digits, part, _ := strings.Cut(mantissa, ".")
	if !strings.ContainsAny(exponent, "+-") {
		exponent = "+" + exponent
	}
	return verbatim(digits + "." + cmp.Or(part, "0") + "e" + exponent), nil
}
