package services

import (
	"cmp"
	"errors"
	"path"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"syncagent/internal/text/nesting"
)

// Outline is what identifies a published service.
type Outline struct{ kind, name, from, to string }

// String returns a text such as "mirror certs (/certs/web -> /etc/ssl/web)".
func (o Outline) String() string {
	if o.IsRegistration() {
		return strings.TrimSpace(o.kind+" "+o.name) + " (" + o.from + ")"
	}
	return strings.TrimSpace(o.kind+" "+o.name) + " (" + o.from + " -> " + o.to + ")"
}

// warnOfUnknownValues is WarnOfExpiring for a service whose values cannot be looked at.
func (o Outline) warnOfUnknownValues(env *Env) {
	if o.kind == "template" {
		env.Log.Warn("%s may be removed there, if it has values with a TTL", o.to)
	}
}

func (o Outline) hasFilesOf(other Outline) bool {
	return o.kind == other.kind && o.from == other.from && o.to == other.to
}

// parseOutlines returns the services of a group in a published value. It must accept every file that the hosts accept. The client cannot
// link config.ParseServices, so this walks the same syntax tree; a decoder would refuse repeated keys and rewrite names such as 010.
func parseOutlines(group string, value []byte) (all []Outline, err error) {
	signed, err := ParseSigned(value)
	if err != nil {
		return nil, err
	}
	file, err := nesting.ParseYAML(signed.Text)
	if err != nil {
		return nil, errors.New("it is not valid YAML") // the parser's message quotes the file, whose commands may hold secrets
	}
	for _, doc := range file.Docs {
		settings := nodeAt(doc.Body, group)
		for _, m := range listAt(settings, "mirrors") {
			all = append(all, Outline{"mirror", wordAt(m, "name"), path.Clean(wordAt(m, "prefix")), path.Clean(cmp.Or(wordAt(m, "file"), wordAt(m, "dir")))})
		}
		for _, t := range listAt(settings, "templates") {
			all = append(all, Outline{"template", wordAt(t, "name"), wordAt(t, "source"), path.Clean(wordAt(t, "destination"))})
		}
		for _, r := range listAt(settings, "registrations") {
			all = append(all, Outline{kindRegistration, wordAt(r, "name"), wordAt(r, "path"), ""})
		}
	}
	return all, nil
}

// nodeAt returns the last value of a key, or nil.
func nodeAt(n ast.Node, key string) (value ast.Node) {
	m, ok := n.(ast.MapNode)
	if !ok {
		return nil
	}
	for it := m.MapRange(); it.Next(); {
		if it.Key().GetToken().Value == key {
			value = it.Value()
		}
	}
	return value
}

func listAt(n ast.Node, key string) []ast.Node {
	if list, ok := nodeAt(n, key).(*ast.SequenceNode); ok {
		return list.Values
	}
	return nil
}

func wordAt(n ast.Node, key string) string {
	switch value := nodeAt(n, key).(type) {
	case nil, *ast.NullNode:
		return ""
	case *ast.LiteralNode:
		return value.Value.Value
	default:
		return value.GetToken().Value
	}
}
