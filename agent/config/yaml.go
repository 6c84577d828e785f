package config

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/token"

	"syncagent/internal/text/nesting"
	"syncagent/internal/text/oddspace"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
)

// yaml reads a file strictly, over the values already there. It walks the syntax tree itself, because a library's decoder
// stops at the first fault, and a person who corrects a file wants to see all of them, each with its place.
func (r *reader) yaml(text []byte) {
	r.value(r.document(text), setting{value: reflect.ValueOf(&r.config).Elem()})
}

// document returns the only document of a file; nil if it has none, or a fault.
func (r *reader) document(text []byte) (body ast.Node) {
	if bytes.HasPrefix(text, []byte("$ANSIBLE_VAULT;")) {
		r.faultAt(nil, Fault{Message: "the file is encrypted by Ansible Vault: run `ansible-vault decrypt` before you edit or install it"})
		return nil
	}
	r.spaces = oddspace.Find(text)
	file, err := nesting.ParseYAML(text)
	if deep, ok := errors.AsType[*nesting.Error](err); ok {
		r.faultAt(nil, Fault{Line: deep.Line, Column: 1, Message: deep.Reason})
		return nil
	}
	if y, ok := errors.AsType[yaml.Error](err); ok {
		at, message := y.GetToken(), y.GetMessage()
		if key := policyKeyAbove(at); key != nil && r.deploy == nil { // a line that begins with @GROUP is not YAML
			r.faultAt(key, Fault{Message: fmt.Sprintf("unknown field %q: %s", key.Value, wherePolicyGoes)})
		} else if at != nil && strings.HasPrefix(strings.TrimSpace(at.Origin), "@") {
			message += `: add quotes, as in "@web"`
		}
		r.faultAt(at, Fault{Message: message + r.spaces.Near(lineOf(at))})
		return nil
	}
	if err != nil {
		r.faultAt(nil, Fault{Message: err.Error()})
		return nil
	}
	for _, doc := range file.Docs {
		if doc.Body == nil || doc.Body.Type() == ast.CommentType || doc.Body.Type() == ast.DirectiveType {
			continue
		}
		if body != nil {
			r.fault(doc.Body, "", "a second document; the file must have one")
			return nil
		}
		body = doc.Body
	}
	return body
}

func (r *reader) fault(at ast.Node, key, format string, args ...any) {
	message := fmt.Sprintf(format, args...) + r.spaces.At(lineOf(at.GetToken()))
	r.faultAt(at.GetToken(), Fault{Key: key, Message: message})
}

// lineOf returns the line of a token, or 0 if that is unknown.
func lineOf(t *token.Token) int {
	if t == nil || t.Position == nil {
		return 0
	}
	return t.Position.Line
}

func (r *reader) faultAt(t *token.Token, f Fault) {
	if t != nil && t.Position != nil {
		f.Line, f.Column = t.Position.Line, t.Position.Column
	}
	r.faults = append(r.faults, f)
}

// stopped reports whether the rest of the file is left unread.
func (r *reader) stopped() bool {
	return r.faults.TooMany() || (r.deploy != nil && r.deploy.values >= maxValues)
}

// value reads one node into s. An empty value (key without anything) leaves the default.
func (r *reader) value(n ast.Node, s setting) {
	n = r.resolve(n)
	if n == nil || n.Type() == ast.NullType {
		return
	}
	if t := n.GetToken(); t != nil && s.key != "" {
		r.places[s.key] = t.Position
	}
	text, single := scalar(n)
	debounce, isDebounce := s.value.Addr().Interface().(*DebounceConfig)
	switch {
	case single && isDebounce:
		if err := debounce.Set(text); err != nil {
			r.fault(n, s.key, "%v", err)
		}
	case isWord(s.value.Type()):
		r.word(n, s)
	case s.value.Kind() == reflect.Struct:
		r.mapping(n, s)
	case s.value.Kind() == reflect.Slice:
		r.sequence(n, s)
	}
}

func (r *reader) mapping(n ast.Node, s setting) {
	m, ok := n.(ast.MapNode)
	if _, single := scalar(n); single && s.key == "" {
		r.fault(n, s.key, "want keys with values here, as in `name: web1`, with an ordinary space after the colon")
		return
	}
	if !ok {
		r.fault(n, s.key, "want keys with values here, not %s", kindOf(n))
		return
	}
	r.merge(m, s)
	keyed := keyedFields(s.value.Type())
	seen := map[string]bool{}
	for it := m.MapRange(); it.Next() && !r.stopped(); {
		name := it.Key().String()
		if t := it.Key().GetToken(); t != nil {
			name = t.Value // without quotes
		}
		i := slices.IndexFunc(keyed, func(f reflect.StructField) bool { return f.Name == name })
		switch {
		case r.deploy != nil && it.Key().IsMergeKey():
		case i < 0:
			r.unknown(it.Key(), name, s.value)
		case seen[name]:
			r.fault(it.Key(), "", "field %q is here twice", name)
		default:
			field := fieldOf(s.value, s.key, keyed[i])
			r.value(it.Value(), field)
			r.checkNotEmpty(it.Key(), field)
		}
		// An empty list may stand before the real one: init writes `mirrors: []`, and people paste examples below it.
		list, _ := it.Value().(*ast.SequenceNode)
		seen[name] = list == nil || len(list.Values) > 0
	}
}

// These are the names that other programs and our own flags have for settings at the top of the file, and for the policy.
var (
	likeBootstrap = []string{"peers", "peer", "seeds", "join", "retry_join", "members", "hosts", "nodes", "servers", "bootstrap_peers"}
	likeListen    = []string{"port", "bind", "bind_addr", "address", "addr", "listen_addr", "listen_address"}
	likePolicy    = []string{"acl", "acls", "acl_file", "policy", "policy_file", "rules", "permissions"}
	belowAPI      = []string{"socket", "socket_mode", "socket_group", "http", "tls"}
)

const wherePolicyGoes = "lines such as `@hosts /certs write` belong in the policy, which is not a setting; remove them here, start the agent, " +
	"run `syncagent acl show > policy.txt`, add them to that file, and run `syncagent acl apply policy.txt`"

// policyKeyAbove returns the key at the top of the file below which a token stands, if that key is meant for the policy; otherwise nil.
func policyKeyAbove(t *token.Token) *token.Token {
	for ; t != nil; t = t.Prev {
		isTopKey := t.Position != nil && t.Position.Column == 1 && t.NextType() == token.MappingValueType
		if isTopKey && slices.Contains(likePolicy, t.Value) {
			return t
		}
		if isTopKey {
			break
		}
	}
	return nil
}

// unknown reports a key that v does not have, with what to write instead.
func (r *reader) unknown(at ast.Node, name string, v reflect.Value) {
	var names []string
	for _, f := range fields(v, "") {
		names = append(names, f.key)
	}
	instead := ""
	if _, ok := v.Addr().Interface().(*TemplateConfig); ok {
		instead = insteadInTemplate(name)
	}
	if name == "acl" { // at any depth
		instead = wherePolicyGoes
	}
	near := usertext.Nearest(name, names)
	if slices.Contains(names, "bootstrap") {
		switch inAPI := strings.TrimPrefix(name, "api."); {
		case slices.Contains(likeBootstrap, name):
			near = "bootstrap"
		case slices.Contains(likeListen, name):
			near = "listen"
		case slices.Contains(likePolicy, name):
			instead = wherePolicyGoes
		case slices.Contains(belowAPI, inAPI):
			instead = "write it as `api: {" + inAPI + ": ...}`"
		}
	}
	if secret.CheckFileName(name) != nil {
		name = hidden
	}
	switch {
	case instead != "":
		r.fault(at, "", "unknown field %q: %s", name, instead)
	case near != "":
		r.fault(at, "", "unknown field %q (did you mean %q?)", name, near)
	default:
		r.fault(at, "", "unknown field %q", name)
	}
}

// maxEntries bounds a list of mirrors or the like. An empty entry has three bytes, but takes kilobytes with its defaults and faults.
const maxEntries = 50_000

func (r *reader) sequence(n ast.Node, s setting) {
	in, ok := n.(*ast.SequenceNode)
	if text, single := scalar(n); single && s.value.Type() == words {
		r.typeset(n, text, s.key)
		s.value.Set(reflect.ValueOf(s.listOf(text)))
		return
	}
	if !ok {
		r.fault(n, s.key, "want a list here, not %s", kindOf(n))
		return
	}
	if s.value.Type() != words && len(in.Values) > maxEntries {
		r.fault(n, s.key, "the list has more than %d entries", maxEntries)
		return
	}
	list := reflect.MakeSlice(s.value.Type(), len(in.Values), len(in.Values))
	var defaults reflect.Value // of an entry that is a struct
	for i, item := range in.Values {
		if r.stopped() {
			return
		}
		entry := list.Index(i)
		if entry.Kind() == reflect.Pointer {
			entry.Set(reflect.New(entry.Type().Elem()))
			entry = entry.Elem()
		}
		if entry.Kind() == reflect.Struct {
			if !defaults.IsValid() {
				defaults = reflect.New(entry.Type()).Elem()
				setDefaults(defaults)
			}
			entry.Set(defaults)
		}
		r.value(item, setting{key: fmt.Sprintf("%s[%d]", s.key, i), value: entry})
	}
	s.value.Set(list)
}

// listOf reads one value in the place of a list. Commas separate addresses, keys and waves, as they do in flags. In the other lists of
// mirrors, triggers and rules, a comma belongs to the command, pattern or path.
func (s setting) listOf(text string) []string {
	ofEntry := strings.Contains(s.key, "[")
	separated := !ofEntry || s.tag.Get("is") == "waves"
	if separated && strings.Contains(text, ",") {
		return usertext.List(text)
	}
	return []string{text}
}

func (r *reader) word(n ast.Node, s setting) {
	text, ok := scalar(n)
	if !ok {
		r.fault(n, s.key, "want one value here, not %s", kindOf(n))
		return
	}
	if r.typeset(n, text, s.key) {
		return
	}
	if err := setWord(s.value, text); err != nil {
		r.fault(n, s.key, "%v", err)
	}
}

// typeset notes a fault if a value without quotation marks seems to have some, or ends in a space that is none.
func (r *reader) typeset(n ast.Node, text, key string) bool {
	char, found := usertext.Typeset(text)
	found = found && n.GetToken().Type == token.StringType
	if found {
		r.fault(n, key, "the character %U of a word processor or web page becomes part of the value: write an ordinary quotation mark or space", char)
	}
	return found
}

// scalar returns the text of a plain value as it stands in the file, so that 0660 stays octal digits.
func scalar(n ast.Node) (string, bool) {
	switch n := n.(type) {
	case *ast.StringNode:
		return n.Value, true
	case *ast.LiteralNode:
		return n.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode, *ast.BoolNode, *ast.InfinityNode, *ast.NanNode:
		return n.GetToken().Value, true
	}
	return "", false
}

func kindOf(n ast.Node) string {
	switch n.Type() {
	case ast.MappingType, ast.MappingValueType:
		return "keys with values"
	case ast.SequenceType:
		return "a list"
	case ast.AnchorType, ast.AliasType, ast.MergeKeyType, ast.TagType:
		return "an anchor, alias or tag: a text that begins with &, * or ! needs quotes"
	}
	return "a single value"
}
