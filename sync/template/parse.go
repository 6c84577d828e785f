package template

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"syncagent/internal/text/yamltext"
)

// The functions that read JSON and YAML. Their errors quote nothing of the text.

func parseJSON(s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	return unmarshal[any](s)
}

// unmarshal reads JSON that is a T, or null.
func unmarshal[T any](s string) (any, error) {
	if err := parseable(s, maxItems, ",", "[", "{"); err != nil {
		return nil, err
	}
	invalid := &textError{text: s, reason: "it is not valid JSON of this kind"}
	if !utf8.ValidString(s) {
		invalid.reason = "it has bytes that are not UTF-8"
		return nil, invalid
	}
	d := json.NewDecoder(strings.NewReader(s))
	d.UseNumber()
	var v any
	if err := d.Decode(&v); err != nil {
		if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
			invalid.line = lineAt(s, int(syntax.Offset)-1) // the offset is after the wrong byte
		} else if errors.Is(err, io.ErrUnexpectedEOF) {
			invalid.line = lineAt(s, len(s)-1)
		}
		return nil, invalid
	}
	if rest := strings.TrimLeft(s[d.InputOffset():], " \t\r\n"); rest != "" {
		invalid.line = lineAt(s, len(s)-len(rest))
		return nil, invalid
	}
	if at := yamltext.HalfCharacter(s); at >= 0 {
		invalid.reason, invalid.line = `an escape with \u is half of a character`, lineAt(s, at)
		return nil, invalid
	}
	if _, fits := v.(T); !fits && v != nil {
		return nil, invalid
	}
	names := 0
	v, err := fromJSON(v, &names)
	if err != nil {
		invalid.reason = "a number is too large"
		return nil, invalid
	}
	if names != namesIn(s) { // encoding/json keeps the last of two equal names
		invalid.reason = "a name occurs twice in one object"
		_, err = parseYAML(s) // it knows the line
		if twice, ok := errors.AsType[*textError](err); ok {
			invalid.line = twice.line
		}
		return nil, invalid
	}
	return v, nil
}

// namesIn counts the names of all objects in valid JSON.
func namesIn(s string) (names int) {
	quoted := false
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case c == ':' && !quoted:
			names++
		}
	}
	return names
}

// fromJSON replaces the numbers and nulls in a decoded value by those of templates, and counts its names. It changes lists and maps in place.
func fromJSON(v any, names *int) (_ any, err error) {
	switch v := v.(type) {
	case nil:
		return null(nil), nil
	case json.Number:
		return jsonNumber(string(v))
	case []any:
		for i := 0; i < len(v) && err == nil; i++ {
			v[i], err = fromJSON(v[i], names)
		}
	case map[string]any:
		*names += len(v)
		for name, element := range v {
			if _, isText := element.(string); !isText && err == nil {
				v[name], err = fromJSON(element, names)
			}
		}
	}
	return v, err
}

func jsonNumber(text string) (any, error) {
	kind := fraction
	if !strings.ContainsAny(text, ".eE") {
		kind = jsonWhole
		if i, err := strconv.ParseInt(text, 10, 64); err == nil && text != "-0" {
			return whole(i), nil
		}
	}
	f, err := strconv.ParseFloat(text, 64)
	return write(number{text: text, float: f, kind: kind}), err
}

func parseYAML(s string) (any, error) {
	if s == "" {
		return map[string]any{}, nil
	}
	if err := parseable(s, maxItems/2, "\n", ",", "[", "{", "- ", "? ", ": "); err != nil {
		return nil, err
	}
	top, err := yamltext.Parse([]byte(s), yamltext.Options{Work: maxRead})
	var v any
	if err == nil {
		v, err = fromYAML(top, new(maxItems))
	}
	bad, ok := errors.AsType[*yamltext.Error](err)
	if !ok {
		return v, err
	}
	invalid := &textError{text: s, reason: "it is not valid YAML", line: bad.Line, hint: bad.Hint}
	if bad.Reason != "" {
		invalid.reason += ": " + bad.Reason
	}
	return nil, invalid
}

// fromYAML converts a node. Left counts the values that may still be made, since aliases make much of little.
func fromYAML(n yamltext.Node, left *int) (any, error) {
	*left--
	if *left < 0 {
		return nil, &yamltext.Error{Line: n.Line(), Reason: yamltext.TooLarge}
	}
	switch n.Kind() {
	case yamltext.Null:
		return null(nil), nil
	case yamltext.List:
		list := []any{}
		err := n.Items(func(item yamltext.Node) error {
			v, err := fromYAML(item, left)
			list = append(list, v)
			return err
		})
		return list, err
	case yamltext.Mapping:
		m, numbers := map[string]any{}, 0
		err := n.Fields(func(f yamltext.Field) (err error) {
			if _, ok := plainInt(f.Name); ok && f.Numbered {
				numbers++
			}
			m[f.Name], err = fromYAML(f.Value, left)
			return err
		})
		if numbers > 0 && numbers == len(m) {
			return numbered(m), err
		}
		return m, err
	default:
		return yamlScalar(n)
	}
}

// truthWords are the truth values of YAML 1.1, which consul-template reads.
var truthWords = map[string]float64{
	"y": 1, "Y": 1, "yes": 1, "Yes": 1, "YES": 1, "on": 1, "On": 1, "ON": 1, "true": 1, "True": 1, "TRUE": 1,
	"n": 0, "N": 0, "no": 0, "No": 0, "NO": 0, "off": 0, "Off": 0, "OFF": 0, "false": 0, "False": 0, "FALSE": 0,
}

func yamlScalar(n yamltext.Node) (any, error) {
	text, err := n.Text()
	truth, isTruth := truthWords[text]
	switch kind := n.Kind(); {
	case kind == yamltext.Bool && (text == "true" || text == "false"):
		return text == "true", nil
	case isTruth && (kind == yamltext.Bool || n.Plain()):
		return write(number{text: text, float: truth, kind: truthValue, ofYAML: true}), nil
	case kind == yamltext.Text:
		return text, err
	}
	if i, ok := plainInt(text); ok {
		return i, nil
	}
	value, ok := yamlNumber(text)
	switch {
	case ok:
		value.ofYAML = n.Plain() || !json.Valid([]byte(text))
		return write(value), nil
	case n.Plain():
		return text, nil // too large for a float
	}
	return nil, &yamltext.Error{Line: n.Line(), Reason: "a value does not fit its tag"}
}

// plainInt returns an integer that prints as this text.
func plainInt(text string) (int, bool) {
	if text == "" || (text[0] != '-' && (text[0] < '0' || text[0] > '9')) { // spares most texts the error of Atoi
		return 0, false
	}
	i, err := strconv.Atoi(text)
	return i, err == nil && strconv.Itoa(i) == text
}

// yamlNumber reads a number of YAML 1.1, in which 0644 is octal.
func yamlNumber(text string) (number, bool) {
	n := number{text: text, ofYAML: true}
	digits := strings.ReplaceAll(text, "_", "")
	if i, err := strconv.ParseInt(digits, 0, 64); err == nil {
		n.float = float64(i)
		return n, true
	}
	if u, err := strconv.ParseUint(digits, 0, 64); err == nil {
		n.float = float64(u)
		return n, true
	}
	n.kind = fraction
	if !strings.ContainsAny(digits, ".eE") {
		n.kind = jsonWhole
	}
	switch strings.ToLower(strings.TrimPrefix(text, "+")) {
	case ".inf":
		n.float = math.Inf(1)
	case "-.inf":
		n.float = math.Inf(-1)
	case ".nan":
		n.float = math.NaN()
	default:
		f, err := strconv.ParseFloat(digits, 64)
		n.float = f
		return n, err == nil
	}
	return n, true
}

// numbered is a map of YAML whose names are all integers, such as priorities. They are texts, but keep the order of their values.
type numbered map[string]any

// mapOf returns a map that templates can fill.
func mapOf(v any) (map[string]any, bool) {
	switch m := v.(type) {
	case numbered:
		return m, true
	case scratch:
		return m, true
	}
	m, ok := v.(map[string]any)
	return m, ok
}

// inOrder returns what a range with so many variables runs over.
func (m numbered) inOrder(variables int) any {
	names := slices.Sorted(maps.Keys(m))
	slices.SortStableFunc(names, func(a, b string) int {
		x, _ := plainInt(a) // a merge may have added other names
		y, _ := plainInt(b)
		return cmp.Compare(x, y)
	})
	values := make([]any, len(names))
	for i, name := range names {
		values[i] = m[name]
	}
	if variables < 2 {
		return values
	}
	return iter.Seq2[string, any](func(yield func(string, any) bool) {
		for i, name := range names {
			if !yield(name, values[i]) {
				return
			}
		}
	})
}
