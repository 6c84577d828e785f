package services

import (
	"cmp"
	"errors"
	"path"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"syncagent/internal/text/nesting"
)

// Outline is what identifies a published service.
type Outline struct {
	kind, name, from, to string
	use
}

// The kinds of outlines, as messages name them.
const (
	kindMirror       = "mirror"
	kindTemplate     = "template"
	kindRegistration = "registration"
)

// String returns a text such as "mirror certs (/certs/web -> /etc/ssl/web)".
func (o Outline) String() string {
	if o.IsRegistration() {
		return strings.TrimSpace(o.kind+" "+o.name) + " (" + o.from + ")"
	}
	return strings.TrimSpace(o.kind+" "+o.name) + " (" + o.from + " -> " + o.to + ")"
}

// warnOfUnknownValues is WarnOfExpiring for a service whose values cannot be looked at.
func (o Outline) warnOfUnknownValues(env *Env) {
	if o.kind == kindTemplate {
		env.Log.Warn("%s may be removed there, if it has values with a TTL", o.to)
	}
}

func (o Outline) hasFilesOf(other Outline) bool {
	return o.kind == other.kind && o.from == other.from && o.to == other.to
}

// parseOutlines returns the services of a group in a published value.
func parseOutlines(group string, value []byte) ([]Outline, error) {
	signed, err := ParseSigned(value)
	if err != nil {
		return nil, err
	}
	all, err := OutlinesOf(signed.Text)
	return all[group], err
}

// OutlinesOf returns the services in the text of a file. It must accept every file that the hosts accept. The client cannot link
// config.ParseServices, so this walks the same syntax tree; a decoder would refuse repeated keys and rewrite names such as 010.
func OutlinesOf(text []byte) (Outlines, error) {
	file, err := nesting.ParseYAML(text)
	if err != nil {
		return nil, errors.New("it is not valid YAML") // the parser's message quotes the file, whose commands may hold secrets
	}
	all := Outlines{}
	for _, doc := range file.Docs {
		groups, ok := doc.Body.(ast.MapNode)
		if !ok {
			continue
		}
		for it := groups.MapRange(); it.Next(); {
			all[it.Key().GetToken().Value] = outlinesIn(it.Value())
		}
	}
	return all, nil
}

func outlinesIn(group ast.Node) (all []Outline) {
	for _, m := range ListAt(group, "mirrors") {
		selects := len(ListAt(m, "include"))+len(ListAt(m, "exclude")) > 0
		to := path.Clean(cmp.Or(wordAt(m, "file"), wordAt(m, "dir")))
		all = append(all, Outline{kindMirror, wordAt(m, "name"), path.Clean(wordAt(m, "prefix")), to, use{op: opOf(wordAt(m, "mode")), selects: selects}})
	}
	for _, t := range ListAt(group, "templates") {
		fromStore, _ := strconv.ParseBool(wordAt(t, "from_store")) // hosts refuse any other word
		reads := use{prefix: path.Clean(cmp.Or(wordAt(t, "prefix"), "/")), fromStore: fromStore}
		all = append(all, Outline{kindTemplate, wordAt(t, "name"), wordAt(t, "source"), path.Clean(wordAt(t, "destination")), reads})
	}
	for _, r := range ListAt(group, "registrations") {
		all = append(all, Outline{kind: kindRegistration, name: wordAt(r, "name"), from: wordAt(r, "path")})
	}
	return all
}

// NodeAt returns the last value of a key in a YAML mapping, or nil.
func NodeAt(n ast.Node, key string) (value ast.Node) {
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

// ListAt is NodeAt for the items of a list.
func ListAt(n ast.Node, key string) []ast.Node {
	if list, ok := NodeAt(n, key).(*ast.SequenceNode); ok {
		return list.Values
	}
	return nil
}

func wordAt(n ast.Node, key string) string {
	switch value := NodeAt(n, key).(type) {
	case nil, *ast.NullNode:
		return ""
	case *ast.LiteralNode:
		return value.Value.Value
	default:
		return value.GetToken().Value
	}
}
