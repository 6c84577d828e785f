package template

import (
	"bytes"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"

	"syncagent/internal/text/lazyregexp"
)

// text/template has no limits of its own, and passes over what is absent. So calls that count and check are added to the parsed template.

// nestingCost is the stack that one level of actions or parentheses takes, in variables.
const nestingCost = 10

// count adds to a parsed template: roundMark and a call of ranged to every loop, calls of enter and leave to every definition, of returned
// behind every call of a method, and of shown to all that is printed and may be no text. See frame.operand for the rest. The functions get
// their names after parsing, so the text cannot call them. It also notes the keys that the text names.
func (r *run) count(t *template.Template) {
	t.Funcs(template.FuncMap{
		"_enter": r.enter, "_leave": r.leave, "_returned": r.returned, "_shown": r.shown, "_ranged": r.ranged,
		"_field": withField, "_number": r.numberLiteral, "nil": func() any { return null(nil) },
	}).Funcs(r.guarded(template.FuncMap{"_toYAML": toYAMLBeforeLineEnd})).Funcs(r.twins)
	hasTextMaps := r.t.Functions != Confd && makesTextMap().MatchString(r.t.Text)
	for _, defined := range t.Templates() {
		if defined.Tree == nil || r.counted[defined.Tree] {
			continue
		}
		r.counted[defined.Tree] = true
		f := frame{hasTextMaps: hasTextMaps}
		f.list(defined.Root, spot{})
		r.addNamed(f.calls)
		size := f.variables + f.deepest*nestingCost
		defined.Root.Nodes = slices.Concat(action("_enter", intLiteral(size)), defined.Root.Nodes, action("_leave", intLiteral(size)))
	}
}

// makesTextMap matches the functions that return a map[string]string.
var makesTextMap = lazyregexp.New(`splitToMap|sprig_splitn?\b`)

// frame finds out how much stack a definition needs and which keys it names, while it adds the calls of count to it.
type frame struct {
	hasTextMaps bool // the template may have such a map

	variables, deepest int
	calls              []literalCall
	scope              []variable // those that are visible, the innermost last
}

// spot says where a list of nodes stands.
type spot struct {
	depth    int
	inPair   bool // its dot is a *Pair
	lineEnds bool // the next text after it begins with a line end
	dot      origin
}

// list instruments a list of nodes.
func (f *frame) list(list *parse.ListNode, at spot) {
	if list == nil {
		return
	}
	defer f.endScope(len(f.scope))
	for i, n := range list.Nodes {
		here := at
		if i+1 < len(list.Nodes) {
			text, isText := list.Nodes[i+1].(*parse.TextNode)
			here.lineEnds = isText && bytes.HasPrefix(text.Text, []byte("\n"))
		}
		switch n := n.(type) {
		case *parse.ActionNode:
			f.action(n, here)
		case *parse.TemplateNode:
			f.pipe(n.Pipe, here)
		case *parse.IfNode:
			f.branch(&n.BranchNode, here, here)
		case *parse.WithNode:
			f.branch(&n.BranchNode, here, spot{lineEnds: here.lineEnds})
		case *parse.RangeNode:
			overPairs, text := listsPairs(n.Pipe), (&parse.PipeNode{Cmds: n.Pipe.Cmds}).String()
			f.branch(&n.BranchNode, here, spot{inPair: overPairs})
			if !overPairs {
				n.Pipe.Cmds = append(n.Pipe.Cmds, command(n.Pos, "_ranged", literal(n.Pos, text), intLiteral(len(n.Pipe.Decl))))
			}
			n.List.Nodes = slices.Insert(n.List.Nodes, 0, parse.Node(&parse.TextNode{NodeType: parse.NodeText, Text: roundMark}))
		}
	}
}

// endScope forgets all but the first variables.
func (f *frame) endScope(outer int) { f.scope = f.scope[:outer] }

func (f *frame) action(n *parse.ActionNode, at spot) {
	text := n.Pipe.String() // as its author wrote it
	f.pipe(n.Pipe, at)
	if len(n.Pipe.Decl) > 0 || (at.inPair && slices.Contains(textsOfPair, text)) {
		return
	}
	if at.lineEnds {
		for _, c := range slices.Backward(n.Pipe.Cmds) {
			name := functionName(c)
			if name == "toYAML" {
				c.Args[0] = parse.NewIdentifier("_toYAML").SetPos(c.Pos)
			}
			if !slices.Contains(indenting, name) {
				break
			}
		}
	}
	n.Pipe.Cmds = append(n.Pipe.Cmds, command(n.Pos, "_shown", literal(n.Pos, text)))
}

// indenting are the functions that may follow toYAML without changing the end of its text.
var indenting = []string{"indent", "sprig_indent", "sprig_nindent"}

func (f *frame) branch(b *parse.BranchNode, at, body spot) {
	defer f.endScope(len(f.scope))
	from := f.pipe(b.Pipe, at)
	if b.NodeType == parse.NodeWith {
		body.dot = from
	}
	at.depth++
	body.depth = at.depth
	f.list(b.List, body)
	f.list(b.ElseList, at)
}

// A call by reflection takes longer than the rest of a line of a long list. So the usual loop over values has none.
var (
	// roundMark is an empty text. The writer of a rendering knows it by its address, and counts a step.
	roundMark = make([]byte, 0, 1)
	// pairLists are the functions that return a []*Pair. In confd, ls returns texts, which have no fields to print.
	pairLists = []string{"ls", "safeLs", "tree", "safeTree"}
	// textsOfPair need no call of shown: they are never absent, and were measured when they were read.
	textsOfPair = []string{".Path", ".Key", ".Value"}
)

func isRoundMark(b []byte) bool { return len(b) == 0 && cap(b) == 1 && &b[:1][0] == &roundMark[:1][0] }

// listsPairs reports whether a pipeline ends with one of pairLists.
func listsPairs(p *parse.PipeNode) bool {
	return slices.Contains(pairLists, functionName(p.Cmds[len(p.Cmds)-1]))
}

// functionName returns the function that a command calls; empty if it calls none.
func functionName(c *parse.CommandNode) string {
	if function, ok := c.Args[0].(*parse.IdentifierNode); ok {
		return function.Ident
	}
	return ""
}

// output is the writer of a template that count has instrumented.
type output struct {
	capped
	run *run
}

func (o *output) Write(b []byte) (int, error) {
	if isRoundMark(b) {
		_, err := o.run.step()
		return 0, err
	}
	return o.capped.Write(b)
}

// pipe instruments a pipeline, and returns the origin of its result.
func (f *frame) pipe(p *parse.PipeNode, at spot) (from origin) {
	if p == nil {
		return fromValue
	}
	f.variables, f.deepest = f.variables+len(p.Decl), max(f.deepest, at.depth)
	at.depth++
	inlineField(p)
	for i := range p.Cmds {
		if call, ok := literalCallAt(p, i); ok {
			f.calls = append(f.calls, call)
		}
	}
	var commands []*parse.CommandNode
	for i, c := range p.Cmds {
		commands = append(commands, c)
		method := memberName(c.Args[0])
		isMethod := method != "" && (len(c.Args) > 1 || i > 0) // a field takes no arguments
		if isMethod {
			commands = append(commands, command(c.Pos, "_returned", literal(c.Pos, method)))
		}
		var operands []origin
		for j, arg := range c.Args {
			operands = append(operands, f.inner(arg, at))
			// Only the methods of scratch take any value. For the others, text/template has to convert a number.
			typed := arg.Type() == parse.NodeNumber && !strings.Contains(method, "Set")
			if !isMethod || (j > 0 && !typed) {
				c.Args[j] = f.operand(arg, at)
			}
		}
		if i > 0 {
			operands = append(operands, from)
		}
		from = passOn(c, operands)
	}
	p.Cmds = commands
	f.declare(p, from)
	return from
}

// inlineField turns .a | f into f .a, so that an error of f names the field.
func inlineField(p *parse.PipeNode) {
	if len(p.Cmds) < 2 || len(p.Cmds[0].Args) > 1 {
		return
	}
	first, next := p.Cmds[0].Args[0], p.Cmds[1]
	isField := first.Type() == parse.NodeField || first.Type() == parse.NodeVariable
	if isField && functionName(next) != "" {
		next.Args = append(next.Args, first)
		p.Cmds = p.Cmds[1:]
	}
}

// inner instruments the pipeline in the parentheses of an operand, and returns the origin of the operand.
func (f *frame) inner(n parse.Node, at spot) origin {
	switch n := n.(type) {
	case *parse.ChainNode:
		f.inner(n.Node, at)
	case *parse.PipeNode:
		return f.pipe(n, at)
	}
	return f.originOf(n, at)
}

// operand returns what stands in place of an operand. nil becomes null, a number with a point or an exponent keeps its text, and a field
// of what may be a map of texts goes through withField.
func (f *frame) operand(n parse.Node, at spot) parse.Node {
	pos := n.Position()
	switch n := n.(type) {
	case *parse.NilNode:
		return parse.NewIdentifier("nil").SetPos(pos)
	case *parse.NumberNode:
		if n.IsFloat && strings.ContainsAny(n.Text, ".eE") && !strings.ContainsAny(n.Text, "xX'i") {
			return parenthesized(command(pos, "_number", literal(pos, n.Text)))
		}
	}
	name := memberName(n)
	if name == "" || !f.hasTextMaps || (at.inPair && n.Type() == parse.NodeField) {
		return n
	}
	checked := parenthesized(command(pos, "_field", receiverOf(n), literal(pos, name)))
	return &parse.ChainNode{NodeType: parse.NodeChain, Pos: pos, Node: checked, Field: []string{name}}
}

// receiverOf returns an operand without its memberName.
func receiverOf(n parse.Node) parse.Node {
	switch n := n.(type) {
	case *parse.VariableNode:
		return &parse.VariableNode{NodeType: n.NodeType, Pos: n.Pos, Ident: n.Ident[:len(n.Ident)-1]}
	case *parse.ChainNode:
		if len(n.Field) == 1 {
			return n.Node
		}
		return &parse.ChainNode{NodeType: n.NodeType, Pos: n.Pos, Node: n.Node, Field: n.Field[:len(n.Field)-1]}
	case *parse.FieldNode:
		if len(n.Ident) > 1 {
			return &parse.FieldNode{NodeType: n.NodeType, Pos: n.Pos, Ident: n.Ident[:len(n.Ident)-1]}
		}
	}
	return &parse.DotNode{Pos: n.Position()}
}

// numberLiteral returns a number of the template that has a point or an exponent.
func (r *run) numberLiteral(text string) any {
	n, _ := yamlNumber(text) // text/template has checked it, and YAML has all its forms
	_, isDecimal := n.decimal()
	n.ofYAML = false
	if _, isWhole := n.int64(); isWhole && r.t.Functions == Confd { // div 1e6 3 has no fraction there
		n.kind = integer
	}
	if !isDecimal || strings.HasPrefix(strings.TrimPrefix(text, "-"), ".") {
		return fromFloat(n.float, n.kind).value()
	}
	return write(n)
}

// memberName returns the last name of an operand such as .A.B, $x.B or (f).B, and nothing for other operands.
func memberName(n parse.Node) string {
	var names []string
	switch n := n.(type) {
	case *parse.FieldNode:
		names = n.Ident
	case *parse.ChainNode:
		names = n.Field
	case *parse.VariableNode:
		names = n.Ident[1:]
	}
	if len(names) == 0 {
		return ""
	}
	return names[len(names)-1]
}

// action returns {{ function args... }}, as a list of one node.
func action(function string, args ...parse.Node) []parse.Node {
	return []parse.Node{&parse.ActionNode{NodeType: parse.NodeAction, Pipe: parenthesized(command(0, function, args...))}}
}

func parenthesized(c *parse.CommandNode) *parse.PipeNode {
	return &parse.PipeNode{NodeType: parse.NodePipe, Pos: c.Pos, Cmds: []*parse.CommandNode{c}}
}

func command(at parse.Pos, function string, args ...parse.Node) *parse.CommandNode {
	return &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: append([]parse.Node{parse.NewIdentifier(function).SetPos(at)}, args...)}
}

func literal(at parse.Pos, text string) parse.Node {
	return &parse.StringNode{NodeType: parse.NodeString, Pos: at, Quoted: strconv.Quote(text), Text: text}
}

func intLiteral(n int) parse.Node {
	return &parse.NumberNode{NodeType: parse.NodeNumber, IsInt: true, Int64: int64(n), Text: strconv.Itoa(n)}
}

// added matches the calls of count. Its groups are what the author wrote.
var added = lazyregexp.New(` \| _returned "\w+"|\(_field (?:\.|(.+?)) "\w+"\)|\(_number "([^"]*)"\)|_(toYAML)|` + optionalPrefix)

// withoutAdded removes them from an error that quotes a part of the template.
func withoutAdded(text string) string { return added().ReplaceAllString(text, "$1$2$3") }
