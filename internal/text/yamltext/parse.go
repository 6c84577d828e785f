package yamltext

import (
	"bytes"
	"cmp"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/oddspace"
)

// Parse returns the top node of a text, which is Null if the text has no content. Errors are an *Error, or come from o.Check.
func Parse(text []byte, o Options) (Node, error) {
	if o.Check == nil {
		o.Check = func(string, string) error { return nil }
	}
	parse := parseYAML
	if isJSON(text) { // the parser of YAML refuses some escapes of JSON
		parse = parseJSON
	}
	top, err := parse(text, func() error { return o.Check("", "") })
	if err != nil {
		return Node{}, err
	}
	return Node{depth: -1, options: &o}.visit("", top)
}

// isJSON reports whether a text is an object, a list or a string of JSON. Its other values are the same in YAML.
func isJSON(text []byte) bool {
	text = bytes.TrimLeft(text, " \t\r\n")
	return len(text) > 0 && strings.IndexByte(`{["`, text[0]) >= 0 && json.Valid(text) && utf8.Valid(text)
}

// parseYAML returns the one document that has content. Empty ones do not count, since many files begin or end with ---.
func parseYAML(text []byte, check func() error) (*yaml.Node, error) {
	top := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null", Line: 1}
	err := documents(text, check, func(line int, n *yaml.Node) error {
		switch {
		case n.Tag == "!!null":
		case top.Tag == "!!null":
			top = n
		default:
			return &Error{Line: line, Reason: "a second document begins", Hint: "split the text at its --- lines, and use each document by itself"}
		}
		return nil
	})
	return top, err
}

// documents calls fn with the first line and the top node of each document.
func documents(text []byte, check func() error, fn func(line int, top *yaml.Node) error) error {
	in := &checkedReader{text: bytes.NewReader(text), check: check}
	hasAnchors := bytes.IndexByte(text, '&') >= 0
	for d := yaml.NewDecoder(in); ; {
		var document yaml.Node
		err := d.Decode(&document)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return cmp.Or(in.err, SyntaxError(err, text))
		}
		if hasAnchors {
			err = checkAnchors(&document)
		}
		if err := cmp.Or(err, fn(document.Line, document.Content[0])); err != nil {
			return err
		}
	}
}

// CheckMarks refuses the tags and anchors that Parse refuses, for a text with any number of documents that another decoder reads.
// An error of check ends it.
func CheckMarks(text []byte, check func() error) error {
	if !bytes.ContainsAny(text, "!&") {
		return nil
	}
	return documents(text, check, func(_ int, top *yaml.Node) (err error) {
		walk(top, func(n *yaml.Node) {
			if err == nil && n.Kind != yaml.AliasNode && !slices.Contains(knownTags, n.Tag) {
				err = tagError(n.Line, "a value")
			}
		})
		return err
	})
}

// walk calls fn for a node and all below it, without following aliases.
func walk(n *yaml.Node, fn func(*yaml.Node)) {
	fn(n)
	for _, child := range n.Content {
		walk(child, fn)
	}
}

// checkedReader ends the parser, which reads in small pieces, if check fails.
type checkedReader struct {
	text  io.Reader
	check func() error
	err   error // of check; the parser's own error only quotes it
}

func (r *checkedReader) Read(b []byte) (int, error) {
	r.err = r.check()
	if r.err != nil {
		return 0, r.err
	}
	return r.text.Read(b)
}

// checkAnchors refuses an anchor that has no value and no alias. That is how YAML reads a password that begins with &.
func checkAnchors(document *yaml.Node) error {
	var empty []*yaml.Node
	used := map[*yaml.Node]bool{}
	walk(document, func(n *yaml.Node) {
		if n.Kind == yaml.AliasNode {
			used[n.Alias] = true
		}
		if n.Anchor != "" && n.Tag == "!!null" && n.Value == "" {
			empty = append(empty, n)
		}
	})
	for _, n := range empty {
		if !used[n] {
			return &Error{Line: n.Line, Reason: "an anchor (&NAME) has no value", Hint: "put a text that begins with & into quotation marks"}
		}
	}
	return nil
}

// parseJSON returns a valid JSON text as a node of YAML.
func parseJSON(text []byte, check func() error) (*yaml.Node, error) {
	d := jsontext.NewDecoder(bytes.NewReader(text), jsontext.AllowDuplicateNames(true)) // visit refuses those, as it does in YAML
	open := []*yaml.Node{{}}
	for line, counted := 1, int64(0); len(open) > 1 || counted == 0; {
		token, err := d.ReadToken()
		if syntax, ok := errors.AsType[*jsontext.SyntacticError](err); ok { // the only fault that isJSON lets pass
			line += bytes.Count(text[counted:syntax.ByteOffset], []byte("\n"))
			return nil, &Error{Line: line, Reason: `an escape with \u is half of a character`}
		}
		if err != nil {
			return nil, &Error{Line: line, Reason: "it is not JSON"}
		}
		if err := check(); err != nil {
			return nil, err
		}
		line += bytes.Count(text[counted:d.InputOffset()], []byte("\n"))
		counted = d.InputOffset()
		n, parent := &yaml.Node{Kind: yaml.ScalarNode, Line: line}, open[len(open)-1]
		switch token.Kind() {
		case jsontext.KindEndObject, jsontext.KindEndArray:
			open = open[:len(open)-1]
			continue
		case jsontext.KindBeginObject:
			n.Kind, n.Tag = yaml.MappingNode, "!!map"
			open = append(open, n)
		case jsontext.KindBeginArray:
			n.Kind, n.Tag = yaml.SequenceNode, "!!seq"
			open = append(open, n)
		case jsontext.KindString:
			n.Tag, n.Value, n.Style = "!!str", token.String(), yaml.DoubleQuotedStyle
		case jsontext.KindNumber:
			n.Tag, n.Value, n.Style = "!!float", token.String(), yaml.TaggedStyle
		case jsontext.KindTrue, jsontext.KindFalse:
			n.Tag, n.Value = "!!bool", token.String()
		default:
			n.Tag = "!!null"
		}
		parent.Content = append(parent.Content, n)
	}
	return open[0].Content[0], nil
}

// quoted are the parts of errors about YAML that quote a value.
var quoted = lazyregexp.New("`[^`]*`|(anchor|alias) '[^']*'")

// SyntaxError returns an error of the YAML library as an *Error, without the values that it quotes.
func SyntaxError(err error, input []byte) error {
	text := strings.TrimPrefix(err.Error(), "yaml: ")
	text = strings.Join(strings.Fields(strings.TrimPrefix(text, "unmarshal errors:")), " ")
	line := 0
	_, _ = fmt.Sscanf(text, "line %d:", &line) // the parser does not name the first line
	return &Error{Line: line, Detail: quoted().ReplaceAllString(text, "$1") + oddspace.Find(input).Near(max(line, 1))}
}
