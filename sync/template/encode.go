package template

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"strings"

	"github.com/BurntSushi/toml"

	"syncagent/internal/text/shell"
)

// The functions that write a format. Its consumer reads the same values back, or they fail. run.call has measured their arguments.

// toJSON returns a function that writes JSON, with plain also <, > and & as they are.
func toJSON(pretty, plain bool) func(any) (string, error) {
	return func(v any) (string, error) {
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

func toTOML(v any) (string, error) {
	s := size{left: 2 * MaxText}
	s.take(v, 0)
	if s.null { // the library would leave it out
		return "", errors.New("TOML has no null")
	}
	text, err := encode(func(to io.Writer) error { return toml.NewEncoder(to).Encode(v) })
	return strings.TrimSpace(text), err
}

// encode returns what a function writes.
func encode(write func(io.Writer) error) (string, error) {
	var out capped
	err := write(&out)
	switch {
	case out.full: // the error may only quote that of the writer
		return "", errLong
	case err != nil:
		return "", errors.New("it cannot be written in this format")
	}
	return out.text.String(), nil
}

func shellQuote(s string) (string, error) { return shell.Value("", s) }
