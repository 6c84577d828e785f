package template

import (
	"slices"
	"text/template/parse"
)

// Parsers turn an empty text into zero or an empty map, and `with` skips null. A template may rely on that for a text that it has
// declared optional. Anywhere else it would hide a broken value. Which texts are optional follows from the template alone, through its
// pipes, variables and `with`. A parser that gets one is replaced by its twin without the check.

// optionalPrefix begins the names of those twins.
const optionalPrefix = "_optional_"

// origin says how optional a text is.
type origin uint8

const (
	fromValue       origin = iota // it is required
	fromEnvironment               // an unset variable may mean false or no settings, but is no number
	fromDefault                   // a literal, or the result of a function with a default
)

// variable is one of a template.
type variable struct {
	name   string
	origin origin
}

// lookUp returns the innermost variable of a name; nil if the definition has not declared it.
func (f *frame) lookUp(name string) *variable {
	for i := range slices.Backward(f.scope) {
		if f.scope[i].name == name {
			return &f.scope[i]
		}
	}
	return nil
}

// declare notes the variables that a pipeline sets. An assignment may not be reached, so it makes no variable required again.
func (f *frame) declare(p *parse.PipeNode, from origin) {
	for _, v := range p.Decl {
		if !p.IsAssign {
			f.scope = append(f.scope, variable{v.Ident[0], from})
		} else if known := f.lookUp(v.Ident[0]); known != nil {
			known.origin = max(known.origin, from)
		}
	}
}

// originOf returns the origin of an operand that is not in parentheses.
func (f *frame) originOf(n parse.Node, at spot) origin {
	switch n := n.(type) {
	case *parse.StringNode:
		return fromDefault
	case *parse.DotNode:
		return at.dot
	case *parse.VariableNode:
		if v := f.lookUp(n.Ident[0]); v != nil && len(n.Ident) == 1 {
			return v.origin
		}
	}
	return fromValue
}

// passOn returns the origin of the result of a command, and chooses the twin of a parser. Operands has the origins of c.Args, and then
// that of what is piped into it.
func passOn(c *parse.CommandNode, operands []origin) origin {
	name := functionName(c)
	if name == "" || len(operands) == 1 {
		return operands[0]
	}
	traits, args := traitsOf(name), operands[1:]
	switch {
	case traits&parses != 0:
		from := slices.Max(args)
		if from == fromDefault || (from == fromEnvironment && traits&makesNumbers == 0) {
			c.Args[0] = parse.NewIdentifier(optionalPrefix + name).SetPos(c.Pos)
		}
		return fromValue
	case traits&hasDefault != 0 && len(args) > 1:
		return fromDefault
	case name == "env", name == "getenv":
		return fromEnvironment
	case name == "or":
		return slices.Max(args)
	case traits&looksUp != 0, slices.Contains([]string{"key", "file", "mustEnv", "index"}, name):
		return fromValue
	case len(operands) > len(c.Args):
		return args[len(args)-1]
	}
	from := fromValue
	for i, arg := range c.Args {
		if arg.Type() != parse.NodeString { // such as the prefix of trimPrefix
			from = max(from, operands[i])
		}
	}
	return from
}

// required returns an error if a parser has made nothing of a text.
func (r *run) required(args []any, result any) error {
	if len(r.missing) > 0 || (!isNull(result) && !slices.Contains(args, "")) {
		return nil
	}
	const advice = ": if the value is optional, read it with a default"
	text, _ := textOf(args[len(args)-1])
	if isNull(result) && text != "" {
		return &textError{text: text, reason: "it parses as null" + advice}
	}
	return &textError{reason: "it is empty" + advice}
}
