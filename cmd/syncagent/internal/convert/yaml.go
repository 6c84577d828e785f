package convert

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"syncagent/internal/lazyregexp"
	"syncagent/internal/oddspace"
)

// Aliases let a small text stand for a huge or endless one. These limits bound what the reader visits.
const (
	maxYAMLDepth = 10_000   // as in the parsers of YAML and JSON
	minYAMLWork  = 64 << 20 // bytes of names and values; a larger input may have yamlGrowth times its size
	yamlGrowth   = 32
	nodeWork     = 16          // what a node costs beside its text
	maxYAMLList  = maxLive / 5 // bytes of one list as JSON, which is copied when it grows
)

// readYAML reads names and values, as in Helm's values.yaml or Ansible's variables. Names in names become directories. Text and
// numbers are taken as they are written; a list becomes JSON.
func readYAML(p *pairs) error {
	text, err := p.text()
	if err != nil {
		return err
	}
	documents, err := parseYAML(text)
	if err != nil {
		return err
	}
	r := yamlReader{values: map[string]string{}, work: max(minYAMLWork, yamlGrowth*len(text))}
	for _, n := range documents {
		switch {
		case n.Kind == yaml.ScalarNode && (n.ShortTag() == "!!null" || n.Value == ""):
		case n.Kind != yaml.MappingNode:
			return errorf("it has no names with values").WithHint("%s", putWhole)
		default:
			if err := r.collect("", n, 0); err != nil {
				return err
			}
		}
	}
	return p.addAll("", "YAML", r.values)
}

// parseYAML returns the top node of each document. JSON has a parser of its own, because that of YAML refuses some of its escapes.
func parseYAML(text []byte) (documents []*yaml.Node, err error) {
	if json.Valid(text) && utf8.Valid(text) {
		return parseJSON(text)
	}
	in := &watched{text: bytes.NewReader(text)}
	for d := yaml.NewDecoder(in); ; {
		var n yaml.Node
		err := d.Decode(&n)
		if errors.Is(err, io.EOF) {
			return documents, nil
		}
		if err != nil {
			return nil, cmp.Or(in.err, badYAML(err, text))
		}
		documents = append(documents, n.Content...)
	}
}

// parseJSON returns a valid JSON text as one document of YAML.
func parseJSON(text []byte) ([]*yaml.Node, error) {
	// The decoder turns half of a surrogate pair into U+FFFD without an error.
	hasReplacement := bytes.ContainsRune(text, utf8.RuneError) || bytes.Contains(bytes.ToLower(text), []byte(`\ufffd`))
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	open := []*yaml.Node{{}}
	for line, counted := 1, int64(0); len(open) > 1 || counted == 0; {
		token, err := d.Token()
		if err != nil {
			return nil, badJSON(d, err)
		}
		if err := checkMemory(); err != nil {
			return nil, err
		}
		line += bytes.Count(text[counted:d.InputOffset()], []byte("\n"))
		counted = d.InputOffset()
		n, parent := &yaml.Node{Kind: yaml.ScalarNode, Line: line}, open[len(open)-1]
		switch token := token.(type) {
		case json.Delim:
			if token == '}' || token == ']' {
				open = open[:len(open)-1]
				continue
			}
			n.Kind = map[json.Delim]yaml.Kind{'{': yaml.MappingNode, '[': yaml.SequenceNode}[token]
			open = append(open, n)
		case string:
			if !hasReplacement && strings.ContainsRune(token, utf8.RuneError) {
				return nil, errorf("line %d: an escape with \\u is half of a character", line)
			}
			n.Tag, n.Value = "!!str", token
		case json.Number:
			n.Tag, n.Value = "!!float", token.String()
		case bool:
			n.Tag, n.Value = "!!bool", strconv.FormatBool(token)
		default:
			n.Tag = "!!null"
		}
		parent.Content = append(parent.Content, n)
	}
	return open[0].Content, nil
}

// knownTags leave a value as it is written, or are decoded here. Others, such as !secret and !include, say that it is somewhere else.
var knownTags = []string{
	"!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!binary", "!!merge", "!!map", "!!seq", "!!set", "!!omap", "!!pairs",
	"!unsafe", // of Ansible: the text is not a template
}

// yamlReader turns nodes into values.
type yamlReader struct {
	values map[string]string
	work   int // bytes that may still be visited
}

// visit returns the node that n stands for, after checking its tag and the limits. Name is the path of its value.
func (r *yamlReader) visit(name string, n *yaml.Node, depth int) (*yaml.Node, error) {
	line := n.Line
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	r.work -= nodeWork + len(n.Value)
	switch {
	case r.work < 0 || depth > maxYAMLDepth:
		return nil, errorf("line %d: its aliases or levels make it too large", line).WithHint("%s", putWhole)
	case encrypted(n.Value):
		return nil, errorf("the value of %s is encrypted", name).WithHint("%s", decrypt(n.Value))
	case !slices.Contains(knownTags, n.ShortTag()): // the error omits the tag: it may be a password that begins with !
		what := "the value of " + name
		if name == "" {
			what = "the document"
		}
		return nil, errorf("line %d: %s has a tag (!NAME) that only another program knows", line, what).
			WithHint("write the value itself there; put a text that begins with ! into quotation marks")
	}
	return n, checkMemory()
}

// collect adds the value of a node, or the values below it.
func (r *yamlReader) collect(name string, n *yaml.Node, depth int) error {
	r.work -= len(name)
	n, err := r.visit(name, n, depth)
	if err != nil {
		return err
	}
	if n.Kind == yaml.MappingNode {
		return r.collectFields(name, n, depth)
	}
	if _, twice := r.values[name]; twice {
		return errorf("it has two values for %s", name)
	}
	if n.Kind == yaml.ScalarNode {
		r.values[name], err = scalarText(n)
		return err
	}
	list, err := r.appendJSON(nil, name, n, depth)
	r.values[name] = string(list)
	return err
}

func (r *yamlReader) collectFields(name string, n *yaml.Node, depth int) error {
	fields, err := r.fields(name, n, depth)
	if err != nil {
		return err
	}
	if depth > 0 {
		name += "/"
	}
	for _, key := range slices.Sorted(maps.Keys(fields)) {
		if err := r.collect(name+key, fields[key], depth+1); err != nil {
			return err
		}
	}
	return nil
}

// fields returns the names of a mapping with their nodes. Its own names win over those that << merges in, and of several merged
// mappings the first wins.
func (r *yamlReader) fields(name string, n *yaml.Node, depth int) (map[string]*yaml.Node, error) {
	fields := map[string]*yaml.Node{}
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.Content, 2) {
		key, err := r.visit(name, pair[0], depth)
		switch {
		case err != nil:
			return nil, err
		case key.Kind != yaml.ScalarNode:
			return nil, errorf("line %d: a name is a list or a mapping", key.Line)
		case key.ShortTag() == "!!merge" && pair[1].Kind == yaml.SequenceNode:
			merged = append(merged, pair[1].Content...)
		case key.ShortTag() == "!!merge":
			merged = append(merged, pair[1])
		case fields[key.Value] != nil:
			return nil, errorf("line %d: the name %q is already set", key.Line, key.Value)
		default:
			fields[key.Value] = pair[1]
		}
	}
	for _, from := range merged {
		if err := r.merge(fields, name, from, depth+1); err != nil {
			return nil, err
		}
	}
	return fields, nil
}

// merge adds the names of a mapping that fields lacks.
func (r *yamlReader) merge(fields map[string]*yaml.Node, name string, from *yaml.Node, depth int) error {
	from, err := r.visit(name, from, depth)
	if err != nil {
		return err
	}
	if from.Kind != yaml.MappingNode {
		return errorf("line %d: << needs names with values", from.Line)
	}
	more, err := r.fields(name, from, depth)
	r.work -= nodeWork * len(more)
	for key, value := range more {
		if fields[key] == nil {
			fields[key] = value
		}
	}
	return err
}

// appendJSON appends a list, or a node in one, as JSON. Names are sorted, so that equal lists are equal values.
func (r *yamlReader) appendJSON(b []byte, name string, n *yaml.Node, depth int) ([]byte, error) {
	n, err := r.visit(name, n, depth)
	if err != nil {
		return nil, err
	}
	if len(b) > maxYAMLList {
		return nil, errMemory
	}
	if n.Kind == yaml.ScalarNode {
		return appendScalar(b, n)
	}
	brackets, items, keys := "[]", n.Content, []string(nil)
	if n.Kind == yaml.MappingNode {
		fields, err := r.fields(name, n, depth)
		if err != nil {
			return nil, err
		}
		brackets, items, keys = "{}", nil, slices.Sorted(maps.Keys(fields))
		for _, key := range keys {
			items = append(items, fields[key])
		}
	}
	b = append(b, brackets[0])
	for i, item := range items {
		if i > 0 {
			b = append(b, ',')
		}
		if keys != nil {
			b = append(appendString(b, keys[i]), ':')
		}
		b, err = r.appendJSON(b, name, item, depth+1)
		if err != nil {
			return nil, err
		}
	}
	return append(b, brackets[1]), nil
}

// appendScalar appends a scalar as JSON. A number that JSON cannot write in the same way, such as 0755, becomes a text.
func appendScalar(b []byte, n *yaml.Node) ([]byte, error) {
	switch tag := n.ShortTag(); {
	case tag == "!!null":
		return append(b, "null"...), nil
	case tag == "!!bool" && json.Valid([]byte(strings.ToLower(n.Value))):
		return append(b, strings.ToLower(n.Value)...), nil
	case (tag == "!!int" || tag == "!!float") && json.Valid([]byte(n.Value)):
		return append(b, n.Value...), nil
	}
	text, err := scalarText(n)
	return appendString(b, text), err
}

func appendString(b []byte, s string) []byte {
	text, _ := json.Marshal(s) // a string always encodes
	return append(b, text...)
}

// scalarText returns a scalar as it is written. Null is empty.
func scalarText(n *yaml.Node) (string, error) {
	switch n.ShortTag() {
	case "!!null":
		return "", nil
	case "!!binary":
		content, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.Value), ""))
		if err != nil {
			return "", errorf("line %d: a value with !!binary is not base64", n.Line)
		}
		return string(content), nil
	}
	return n.Value, nil
}

// quoted are the parts of errors about YAML that quote a value.
var quoted = lazyregexp.New("`[^`]*`|(anchor|alias) '[^']*'")

// badYAML describes an error without the values that it quotes.
func badYAML(err error, input []byte) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	text = strings.Join(strings.Fields(strings.TrimPrefix(text, "unmarshal errors:")), " ")
	line := 1
	_, _ = fmt.Sscanf(text, "line %d:", &line) // the parser does not name the first line
	return errorf("%s%s", quoted.ReplaceAllString(text, "$1"), oddspace.Find(input).Near(line))
}
