package convert

import (
	"bufio"
	"bytes"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"syncagent/internal/text/usertext"
)

// Change is a line of a batch, and of what export writes. A nil pointer is an absent field, not an empty one.
type Change struct {
	Op          string  `json:"op"`
	Path        string  `json:"path"`
	Value       *string `json:"value"`
	ValueBase64 []byte  `json:"value_base64"`
	Mode        *string `json:"mode"`
	TTL         *string `json:"ttl"`
	Expires     *string `json:"expires"`
	IfVersion   *string `json:"if_version"`
	IfAbsent    bool    `json:"if_absent"`
}

// ScanLines is bufio.ScanLines, for lines that may also end in CR alone.
func ScanLines(data []byte, atEOF bool) (advance int, line []byte, err error) {
	line, _, _ = bytes.Cut(data, []byte("\n"))
	if before, after, _ := bytes.Cut(line, []byte("\r")); len(after) > 0 {
		return len(before) + 1, before, nil
	}
	return bufio.ScanLines(data, atEOF)
}

// ParseChange reads one JSON object. Unlike encoding/json it refuses unknown fields, data after the object, and text
// that is not valid Unicode, which would be stored with replacement characters.
func ParseChange(line []byte) (c Change, err error) {
	if !usertext.Valid(line) {
		return c, errorf("%v", usertext.ErrNotText).WithHint("use value_base64 for binary values")
	}
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, explainJSON(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return c, errorf("more than one JSON object")
	}
	if checkUnicode(line) != nil {
		return c, errorf("a \\u escape that stands for no character").WithHint("use value_base64 for binary values")
	}
	return c, nil
}

var errNotUTF8 = errorf("%v", usertext.ErrNotText).
	WithHint("export it again without changing its encoding, or convert it: iconv -f ENCODING -t UTF-8")

// checkUnicode returns an error if decoding valid JSON would replace a part of it by U+FFFD.
func checkUnicode(text []byte) error {
	if !utf8.Valid(text) {
		return errNotUTF8
	}
	hasEscapes := bytes.Contains(text, []byte(`\u`)) // most texts need no second pass
	if hasEscapes && !jsontext.Value(text).IsValid(jsontext.AllowDuplicateNames(true)) {
		return errorf("it has a \\u escape that stands for no character")
	}
	return nil
}

// explainJSON describes a mistake in a line without quoting the line, which may hold a secret.
func explainJSON(err error) error {
	var wrong *json.UnmarshalTypeError
	var syntax *json.SyntaxError
	switch {
	case errors.As(err, new(base64.CorruptInputError)): // first, because it comes inside an UnmarshalTypeError
		return errorf(`"value_base64": not base64`)
	case errors.As(err, &wrong):
		kind, _, _ := strings.Cut(wrong.Value, " ")
		if wrong.Field == "" {
			return errorf("want a JSON object, not a %s", kind)
		}
		return wrongType(wrong.Field, wrong.Type, kind)
	case errors.As(err, &syntax):
		return errorf("not JSON, at byte %d", syntax.Offset)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errorf("not JSON: the line ends in the middle").WithHint("each object must be on one line, as `jq -c . FILE` prints it")
	}
	return errorf("%s", strings.TrimPrefix(err.Error(), "json: ")) // an unknown field
}

// wrongType returns the error for a field that has another kind of JSON value than its type takes.
func wrongType(field string, want reflect.Type, got string) error {
	switch kind := want.Kind(); {
	case kind == reflect.Bool:
		return errorf("%q: want true or false, without quotation marks", field)
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return errorf("%q: want a whole number, without quotation marks", field)
	case kind == reflect.Map, kind == reflect.Struct:
		return errorf("%q: want an object, not a %s", field, got)
	case kind == reflect.Slice && want.Elem().Kind() != reflect.Uint8: // bytes are a string in base64
		return errorf("%q: want an array, not a %s", field, got)
	}
	return errorf("%q: want a string, not a %s", field, got)
}
