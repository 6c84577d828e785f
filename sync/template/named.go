package template

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/scanner"
	"text/template/parse"
	"time"
	"unicode"

	"syncagent/internal/record"
)

// A rendering that fails does not show what the rest of the template would read. The keys that are written out in the template are
// known without running it. Computed keys are not.

// literalCall is the call of a function whose first argument is a string literal.
type literalCall struct{ function, argument string }

// literalCallAt returns a command of a pipeline if it has the form f "text", or "text" | f.
func literalCallAt(p *parse.PipeNode, i int) (literalCall, bool) {
	words := p.Cmds[i].Args
	var first parse.Node
	if len(words) > 1 {
		first = words[1]
	} else if i > 0 {
		first = p.Cmds[i-1].Args[0]
	}
	function, isFunction := words[0].(*parse.IdentifierNode)
	text, isLiteral := first.(*parse.StringNode)
	if !isFunction || !isLiteral {
		return literalCall{}, false
	}
	return literalCall{function.Ident, text.Text}, true
}

// literalCallsIn finds the same calls in a template that cannot be parsed. It looks at the words of each action.
func literalCallsIn(t Template) (calls []literalCall) {
	for _, rest := range strings.Split(t.Text, cmp.Or(t.LeftDelim, "{{"))[1:] {
		action, _, _ := strings.Cut(rest, cmp.Or(t.RightDelim, "}}"))
		words := append(wordsOf(action), "")
		for i, function := range words[:len(words)-1] {
			text, err := strconv.Unquote(words[i+1])
			if err != nil && i >= 2 && words[i-1] == "|" {
				text, err = strconv.Unquote(words[i-2])
			}
			if err == nil {
				calls = append(calls, literalCall{function, text})
			}
		}
	}
	return calls
}

// wordsOf returns the tokens of an action, without its comments. A field or variable is one word, so that .key is not taken for key.
func wordsOf(action string) (words []string) {
	var s scanner.Scanner
	s.Init(strings.NewReader(action))
	s.Error = func(*scanner.Scanner, string) {} // the parser has reported the syntax error
	s.IsIdentRune = func(r rune, _ int) bool { return unicode.IsLetter(r) || strings.ContainsRune("0123456789_.$", r) }
	for s.Scan() != scanner.EOF {
		words = append(words, s.TokenText())
	}
	return words
}

// addNamed records the paths, lists and variables that some calls would read.
func (r *run) addNamed(calls []literalCall) {
	for _, c := range calls {
		if c.readsVariable() {
			_, _, _ = r.getenv(c.argument) // it fails when the call is reached
		}
		key, isList := c.reads()
		if key == "" {
			continue
		}
		path, err := r.pathOf(key)
		switch {
		case err != nil || record.Reserved(path): // no value can be read there
		case isList:
			for _, part := range r.visibleIn(path) {
				r.used.named.AddListed(part)
			}
		case path != "/" && r.sees(path):
			r.used.named[path] = record.Version{}
		}
	}
}

// reads returns the key that a call reads or lists, in either set of functions. It is empty for other functions.
func (c literalCall) reads() (key string, isList bool) {
	switch c.function {
	case "key", "keyExists", "keyExistsGet", "keyOrDefault", "exists", "get", "getv":
		return c.argument, false
	case "ls", "safeLs", "tree", "safeTree", "lsdir":
		return c.argument, true
	case "gets", "getvs":
		return keyAbove(absolute(c.argument)), true
	}
	return "", false
}

func (c literalCall) readsVariable() bool {
	return slices.Contains([]string{"env", "envOrDefault", "mustEnv", "getenv"}, c.function)
}

// Variables returns the sorted names of this process's environment variables that the template reads or names. A process without them may
// render another text. If the template cannot be rendered, computed names may be missing.
func (s *Source) Variables(ctx context.Context) []string {
	if s.o.Stored {
		return nil
	}
	var result Result
	_, err := s.store.View(ctx, func(r Reader) error {
		result, _ = s.from(ctx, r) // a failure has names, too
		return nil
	})
	if err != nil {
		result, _ = s.from(ctx, noValues{})
	}
	return slices.Sorted(maps.Keys(result.Used.variables))
}

// CheckSyntax returns why a template in a file cannot be read or parsed. It needs no store, and so finds no fault in a stored one.
func (s *Source) CheckSyntax(ctx context.Context) error {
	if s.o.Stored {
		return nil
	}
	source, err := readFile(s.o.From, MaxTemplate)
	if err != nil {
		return err
	}
	t := s.o.Template
	t.Name, t.Text = s.o.From, source.text
	r, err := newRun(ctx, t, noValues{}, time.Time{})
	if err != nil {
		return err
	}
	return r.parse()
}

// noValues stands in for a store that does not answer.
type noValues struct{}

func (noValues) Get(string) (Value, bool, error)            { return Value{}, false, nil }
func (noValues) List(string, bool, func(Value) error) error { return nil }
