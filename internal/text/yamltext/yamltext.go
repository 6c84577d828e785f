// Package yamltext reads YAML and JSON for imports and templates, so that both see the same names and values.
//
// Parse returns the top node of a text, and the caller walks down from there. Nothing blocks.
//
//   - Scalars and names keep their text.
//   - Aliases and merge keys are resolved, and what they expand to is bounded.
//   - Nothing is dropped: a second document, an unknown tag and a name that occurs twice are errors.
//   - Errors quote no value.
package yamltext

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	maxDepth = 10_000 // as in the parsers of YAML and JSON
	nodeWork = 16     // what a node costs beside its text
)

// Error is a fault of the text.
type Error struct {
	Line   int    // 0: unknown
	Reason string // it has nothing of the text; empty: the syntax is wrong
	Detail string // the whole message, which may have names; empty: the line and the reason
	Hint   string
}

func (e *Error) Error() string {
	if e.Detail != "" {
		return e.Detail
	}
	return fmt.Sprintf("line %d: %s", e.Line, e.Reason)
}

// TooLarge is the Reason if a text exceeds Options.Work, or is nested too deep.
const TooLarge = "its aliases or levels make it too large"

// Options bound the reading of a text.
type Options struct {
	// Work is the bytes of names and values that may be visited. Aliases let a small text stand for a huge or endless one.
	Work int
	// Check sees the path and text of every node, and empty ones while the text is parsed. Its error ends the reading. It may be nil.
	Check func(path, text string) error
}

// Kind says what a node holds.
type Kind int

// The kinds of nodes. Only true and false are Bool, as in YAML 1.2.
const (
	Null Kind = iota
	Text
	Bool
	Number
	List
	Mapping
)

// Node is a value in a document.
type Node struct {
	// Path is the names that lead to it, joined by slashes. The items of a list have the path of the list.
	Path string

	node    *yaml.Node // never an alias
	depth   int
	options *Options // of the whole document; Work counts down
}

// Field is a name of a mapping with its value.
type Field struct {
	Name     string
	Numbered bool // the name is written as a number
	Value    Node
}

// Kind returns what the node holds.
func (n Node) Kind() Kind {
	switch tag := n.node.Tag; {
	case n.node.Kind == yaml.MappingNode:
		return Mapping
	case n.node.Kind == yaml.SequenceNode:
		return List
	case tag == "!!null":
		return Null
	case tag == "!!bool":
		return Bool
	case tag == "!!int", tag == "!!float":
		return Number
	}
	return Text
}

// Line returns where the node begins.
func (n Node) Line() int { return n.node.Line }

// Plain reports whether a scalar is of YAML, and has neither quotation marks nor a tag.
func (n Node) Plain() bool { return n.node.Style == 0 }

// Text returns a scalar as it is written. Null is empty.
func (n Node) Text() (string, error) {
	switch n.node.Tag {
	case "!!null":
		return "", nil
	case "!!binary":
		content, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(n.node.Value), ""))
		if err != nil {
			return "", &Error{Line: n.node.Line, Reason: "a value with !!binary is not base64"}
		}
		return string(content), nil
	}
	return n.node.Value, nil
}

// Items calls fn for each item of a list, until it returns an error.
func (n Node) Items(fn func(Node) error) error {
	for _, child := range n.node.Content {
		item, err := n.visit(n.Path, child)
		if err != nil {
			return err
		}
		if err := fn(item); err != nil {
			return err
		}
	}
	return nil
}

// Fields calls fn for each name of a mapping, in ascending order, until it returns an error.
func (n Node) Fields(fn func(Field) error) error {
	entries, err := n.entries()
	if err != nil {
		return err
	}
	for _, e := range entries {
		path := e.name.Value
		if n.depth > 0 {
			path = n.Path + "/" + path
		}
		n.options.Work -= len(path)
		value, err := n.visit(path, e.value)
		if err != nil {
			return err
		}
		if err := fn(Field{Name: e.name.Value, Numbered: e.name.Tag == "!!int", Value: value}); err != nil {
			return err
		}
	}
	return nil
}

type entry struct{ name, value *yaml.Node }

// entries returns the sorted names of a mapping with their values. Its own names win over those that << merges in, and of several
// merged mappings the first wins.
func (n Node) entries() ([]entry, error) {
	entries := make([]entry, 0, len(n.node.Content)/2)
	var merged []*yaml.Node
	for pair := range slices.Chunk(n.node.Content, 2) {
		name, err := n.visit(n.Path, pair[0])
		switch {
		case err != nil:
			return nil, err
		case name.node.Kind != yaml.ScalarNode:
			return nil, &Error{Line: name.Line(), Reason: "a name is a list or a mapping"}
		case name.node.Tag == "!!merge" && pair[1].Kind == yaml.SequenceNode:
			merged = append(merged, pair[1].Content...)
		case name.node.Tag == "!!merge":
			merged = append(merged, pair[1])
		default:
			entries = append(entries, entry{name.node, pair[1]})
		}
	}
	byName := func(a, b entry) int { return strings.Compare(a.name.Value, b.name.Value) }
	slices.SortFunc(entries, byName)
	for i := 1; i < len(entries); i++ {
		if a, b := entries[i-1].name, entries[i].name; a.Value == b.Value {
			line := max(a.Line, b.Line)
			return nil, &Error{Line: line, Reason: "a name is already set", Detail: fmt.Sprintf("line %d: the name %q is already set", line, a.Value)}
		}
	}
	if merged == nil {
		return entries, nil
	}
	for _, source := range merged {
		from, err := n.visit(n.Path, source)
		if err != nil {
			return nil, err
		}
		if from.Kind() != Mapping {
			return nil, &Error{Line: from.Line(), Reason: "<< needs names with values"}
		}
		more, err := from.entries()
		if err != nil {
			return nil, err
		}
		n.options.Work -= nodeWork * len(more)
		entries = append(entries, more...)
	}
	slices.SortStableFunc(entries, byName)
	return slices.CompactFunc(entries, func(a, b entry) bool { return byName(a, b) == 0 }), nil
}

// knownTags leave a value as it is written, or are decoded here. Others, such as !secret and !include, say that it is somewhere else.
var knownTags = []string{
	"!!str", "!!int", "!!float", "!!bool", "!!null", "!!timestamp", "!!binary", "!!merge", "!!map", "!!seq", "!!set", "!!omap", "!!pairs",
	"!unsafe", // of Ansible: the text is not a template
}

// visit returns what a child of n stands for, after checking its tag and the limits.
func (n Node) visit(path string, child *yaml.Node) (Node, error) {
	line := child.Line
	if child.Kind == yaml.AliasNode {
		child = child.Alias
	}
	n.options.Work -= nodeWork + len(child.Value)
	if n.options.Work < 0 || n.depth >= maxDepth {
		return Node{}, &Error{Line: line, Reason: TooLarge}
	}
	if err := n.options.Check(path, child.Value); err != nil {
		return Node{}, err
	}
	if !slices.Contains(knownTags, child.Tag) {
		if path == "" {
			return Node{}, tagError(line, "the document")
		}
		return Node{}, tagError(line, "the value of "+path)
	}
	return Node{Path: path, node: child, depth: n.depth + 1, options: n.options}, nil
}

// tagError omits the tag: it may be a password that begins with !.
func tagError(line int, what string) error {
	const has = " has a tag (!NAME) that only another program knows"
	return &Error{
		Line: line, Reason: "a value" + has, Detail: fmt.Sprintf("line %d: %s%s", line, what, has),
		Hint: "write the value itself there; put a text that begins with ! into quotation marks",
	}
}
