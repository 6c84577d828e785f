package convert

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"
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

// ParseChange reads one JSON object. Unlike encoding/json it refuses unknown fields, data after the object, and text
// that is not valid Unicode, which would be stored with replacement characters.
func ParseChange(line []byte) (c Change, err error) {
	if !utf8.Valid(line) {
		return c, errorf("not valid UTF-8").WithHint("use value_base64 for binary values")
	}
	d := json.NewDecoder(bytes.NewReader(line))
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, explainJSON(err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return c, errorf("more than one JSON object")
	}
	if c.Value != nil && strings.ContainsRune(*c.Value, utf8.RuneError) &&
		!bytes.ContainsRune(line, utf8.RuneError) && !bytes.Contains(bytes.ToLower(line), []byte(`\ufffd`)) {
		return c, errorf("a \\u escape that stands for no character").WithHint("use value_base64 for binary values")
	}
	return c, nil
}

// explainJSON describes a mistake in a line without quoting the line, which may hold a secret.
func explainJSON(err error) error {
	var wrong *json.UnmarshalTypeError
	var syntax *json.SyntaxError
	switch {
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
	case strings.Contains(err.Error(), "base64"):
		return errorf(`"value_base64": not base64`)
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
