package template

import (
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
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

const notJSON = "it is not valid JSON of this kind"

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
	if !utf8.ValidString(s) {
		return nil, &textError{text: s, reason: "it has bytes that are not UTF-8"}
	}
	d := jsontext.NewDecoder(strings.NewReader(s))
	v, err := nextJSON(d)
	if err != nil {
		return nil, explainJSON(s, err)
	}
	if rest := strings.TrimLeft(s[d.InputOffset():], " \t\r\n"); rest != "" {
		return nil, &textError{text: s, reason: notJSON, line: lineAt(s, len(s)-len(rest))}
	}
	_, fits := v.(T)
	_, isNull := v.(null)
	if !fits && !isNull {
		return nil, &textError{text: s, reason: notJSON}
	}
	return v, nil
}

// nextJSON reads one value, with the numbers and nulls of templates. The decoder limits its depth, and refuses a name that occurs twice.
func nextJSON(d *jsontext.Decoder) (any, error) {
	token, err := d.ReadToken()
	if err != nil {
		return nil, err
	}
	switch token.Kind() {
	case jsontext.KindNull:
		return null(nil), nil
	case jsontext.KindTrue, jsontext.KindFalse:
		return token.Bool(), nil
	case jsontext.KindNumber:
		return jsonNumber(token.String())
	case jsontext.KindBeginArray:
		return restOfArray(d)
	case jsontext.KindBeginObject:
		return restOfObject(d)
	}
	return token.String(), nil
}

func restOfArray(d *jsontext.Decoder) ([]any, error) {
	list := []any{}
	for d.PeekKind() != jsontext.KindEndArray {
		element, err := nextJSON(d)
		if err != nil {
			return nil, err
		}
		list = append(list, element)
	}
	_, err := d.ReadToken()
	return list, err
}

func restOfObject(d *jsontext.Decoder) (map[string]any, error) {
	object := map[string]any{}
	for {
		token, err := d.ReadToken()
		if err != nil || token.Kind() == jsontext.KindEndObject {
			return object, err
		}
		name := token.String() // the next read overwrites the token
		object[name], err = nextJSON(d)
		if err != nil {
			return nil, err
		}
	}
}

// explainJSON stands in for an error of nextJSON, which may quote the text.
func explainJSON(s string, err error) *textError {
	if errors.Is(err, io.EOF) { // it has only white space
		return &textError{text: s, reason: notJSON}
	}
	// jsontext has no error of its own for half a character. But encoding/json accepts that, and so finds the faults of syntax alone.
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal([]byte(s), new(json.RawMessage))); ok {
		return &textError{text: s, reason: notJSON, line: lineAt(s, int(syntax.Offset)-1)} // the offset is after the wrong byte
	}
	fault, ok := errors.AsType[*jsontext.SyntacticError](err)
	if !ok {
		return &textError{text: s, reason: "a number is too large"}
	}
	reason := `an escape with \u is half of a character`
	if errors.Is(err, jsontext.ErrDuplicateName) {
		reason = "a name occurs twice in one object"
	}
	return &textError{text: s, reason: reason, line: lineAt(s, int(fault.ByteOffset))}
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
		return write(fromInt(int64(i), integer)), nil // range would count up to a Go integer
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
