package convert

import (
	"encoding/json"
	"errors"
	"strings"
	"unicode/utf8"

	"syncagent/internal/text/yamltext"
)

// Aliases let a small text stand for a huge or endless one. These limits bound what the reader visits.
const (
	minYAMLWork = 64 << 20 // bytes of names and values; a larger input may have yamlGrowth times its size
	yamlGrowth  = 32
	maxYAMLList = maxLive / 5 // bytes of one list as JSON, which is copied when it grows
)

// readYAML reads names and values, as in Helm's values.yaml or Ansible's variables. Names in names become directories. Text and
// numbers are taken as they are written; a list becomes JSON.
func readYAML(p *pairs) error {
	text, err := p.text()
	if err != nil {
		return err
	}
	top, err := yamltext.Parse(text, yamltext.Options{Work: max(minYAMLWork, yamlGrowth*len(text)), Check: checkNode})
	switch {
	case err != nil:
		return yamlError(err)
	case top.Kind() == yamltext.Null:
		return nil
	case top.Kind() != yamltext.Mapping:
		return errorf("it has no names with values").WithHint("%s", putWhole)
	}
	values := map[string]string{}
	if err := collect(values, top); err != nil {
		return yamlError(err)
	}
	return p.addAll("", "YAML", values)
}

func checkNode(path, text string) error {
	if encrypted(text) {
		return errorf("the value of %s is encrypted", path).WithHint("%s", decrypt(text))
	}
	return checkMemory()
}

// collect adds the value of a node, or the values below it.
func collect(values map[string]string, n yamltext.Node) (err error) {
	if n.Kind() == yamltext.Mapping {
		return n.Fields(func(f yamltext.Field) error {
			isPath := n.Path == "" && strings.HasPrefix(f.Name, "/")
			if strings.Contains(f.Name, "/") && !isPath {
				return errorf("line %d: the name %q has a slash, so it would become several levels", f.Value.Line(), f.Name).
					WithHint("if you mean levels, nest the names; %s", putWhole)
			}
			return collect(values, f.Value)
		})
	}
	if _, twice := values[n.Path]; twice {
		return errorf("it has two values for %s", n.Path)
	}
	if n.Kind() != yamltext.List {
		values[n.Path], err = n.Text()
		return err
	}
	list, err := appendJSON(nil, n)
	values[n.Path] = string(list)
	return err
}

// appendJSON appends a list, or a node in one, as JSON. Names are sorted, so that equal lists are equal values.
func appendJSON(b []byte, n yamltext.Node) ([]byte, error) {
	if len(b) > maxYAMLList {
		return nil, errMemory
	}
	empty := len(b) + 1 // the length after an opening bracket
	separate := func() {
		if len(b) > empty {
			b = append(b, ',')
		}
	}
	switch n.Kind() {
	case yamltext.List:
		b = append(b, '[')
		err := n.Items(func(item yamltext.Node) (err error) {
			separate()
			b, err = appendJSON(b, item)
			return err
		})
		return append(b, ']'), err
	case yamltext.Mapping:
		b = append(b, '{')
		err := n.Fields(func(f yamltext.Field) (err error) {
			separate()
			b, err = appendJSON(append(appendString(b, f.Name), ':'), f.Value)
			return err
		})
		return append(b, '}'), err
	default:
		return appendScalar(b, n)
	}
}

// appendScalar appends a scalar as JSON. A number that JSON cannot write in the same way, such as 0755, becomes a text.
func appendScalar(b []byte, n yamltext.Node) ([]byte, error) {
	text, err := n.Text()
	switch kind := n.Kind(); {
	case err != nil:
		return nil, err
	case kind == yamltext.Null:
		return append(b, "null"...), nil
	case kind == yamltext.Bool && json.Valid([]byte(strings.ToLower(text))):
		return append(b, strings.ToLower(text)...), nil
	case kind == yamltext.Number && json.Valid([]byte(text)):
		return append(b, text...), nil
	case !utf8.ValidString(text):
		return nil, errorf("line %d: a list has bytes that are not UTF-8, which JSON cannot hold", n.Line()).WithHint("%s", putWhole)
	}
	return appendString(b, text), nil
}

func appendString(b []byte, s string) []byte {
	text, _ := json.Marshal(s) // a string always encodes
	return append(b, text...)
}

// yamlError makes an error of the YAML reader one of the input.
func yamlError(err error) error {
	bad, ok := errors.AsType[*yamltext.Error](err)
	switch {
	case !ok:
		return err
	case bad.Reason == yamltext.TooLarge:
		return errorf("%v", bad).WithHint("%s", putWhole)
	}
	return errorf("%v", bad).WithHint("%s", bad.Hint)
}

// badYAML describes an error of the YAML library without the values that it quotes.
func badYAML(err error, input []byte) error { return yamlError(yamltext.SyntaxError(err, input)) }
