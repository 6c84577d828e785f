package template

import (
	"slices"
	"strconv"
	"text/template"
	"text/template/parse"

	"syncagent/internal/lazyregexp"
)

// text/template has no limits of its own, so calls that count are added to the parsed template.

// nestingCost is the stack that one level of actions or parentheses takes, in variables.
const nestingCost = 10

// count adds to a parsed template: roundMark to every loop, calls of enter and leave to every definition, of returned behind every call
// of a method, and of shown to all that is printed and may be no text. The functions get their names after parsing, so the text cannot
// call them. It also notes the keys that the text names.
func (r *run) count(t *template.Template) {
	t.Funcs(template.FuncMap{"_enter": r.enter, "_leave": r.leave, "_returned": r.returned, "_shown": r.shown})
	for _, defined := range t.Templates() {
		if defined.Tree == nil || r.counted[defined.Tree] {
			continue
		}
		r.counted[defined.Tree] = true
		var f frame
		f.list(defined.Root, 0, false)
		r.addNamed(f.calls)
		size := f.variables + f.deepest*nestingCost
		number := &parse.NumberNode{NodeType: parse.NodeNumber, IsInt: true, Int64: int64(size), Text: strconv.Itoa(size)}
		defined.Root.Nodes = slices.Concat(action("_enter", number), defined.Root.Nodes, action("_leave", number))
	}
}

// frame finds out how much stack a definition needs and which literal calls it has, while it adds the calls of count to it.
type frame struct {
	variables, deepest int
	calls              []literalCall
}

// list instruments a list of nodes. InPair says that its dot is a *Pair.
func (f *frame) list(list *parse.ListNode, depth int, inPair bool) {
	if list == nil {
		return
	}
	for _, n := range list.Nodes {
		switch n := n.(type) {
		case *parse.ActionNode:
			text := n.Pipe.String() // as its author wrote it
			f.pipe(n.Pipe, depth)
			isText := inPair && slices.Contains(textsOfPair, text)
			if len(n.Pipe.Decl) == 0 && !isText {
				n.Pipe.Cmds = append(n.Pipe.Cmds, command(n.Pos, "_shown", literal(n.Pos, text)))
			}
		case *parse.TemplateNode:
			f.pipe(n.Pipe, depth)
		case *parse.IfNode:
			f.branch(&n.BranchNode, depth, inPair, inPair)
		case *parse.WithNode:
			f.branch(&n.BranchNode, depth, false, inPair)
		case *parse.RangeNode:
			f.branch(&n.BranchNode, depth, listsPairs(n.Pipe), inPair)
			n.List.Nodes = slices.Insert(n.List.Nodes, 0, parse.Node(&parse.TextNode{NodeType: parse.NodeText, Text: roundMark}))
		}
	}
}

func (f *frame) branch(b *parse.BranchNode, depth int, bodyInPair, elseInPair bool) {
	f.pipe(b.Pipe, depth)
	f.list(b.List, depth+1, bodyInPair)
	f.list(b.ElseList, depth+1, elseInPair)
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
	function, ok := p.Cmds[len(p.Cmds)-1].Args[0].(*parse.IdentifierNode)
	return ok && slices.Contains(pairLists, function.Ident)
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

func (f *frame) pipe(p *parse.PipeNode, depth int) {
	if p == nil {
		return
	}
	f.variables, f.deepest = f.variables+len(p.Decl), max(f.deepest, depth)
	var commands []*parse.CommandNode
	for i, c := range p.Cmds {
		for _, arg := range c.Args {
			if chain, ok := arg.(*parse.ChainNode); ok {
				arg = chain.Node
			}
			if inner, ok := arg.(*parse.PipeNode); ok {
				f.pipe(inner, depth+1)
			}
		}
		if call, ok := literalCallAt(p, i); ok {
			f.calls = append(f.calls, call)
		}
		commands = append(commands, c)
		if name := memberName(c.Args[0]); name != "" && (len(c.Args) > 1 || i > 0) { // a field takes no arguments
			commands = append(commands, command(c.Pos, "_returned", literal(c.Pos, name)))
		}
	}
	p.Cmds = commands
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
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Cmds: []*parse.CommandNode{command(0, function, args...)}}
	return []parse.Node{&parse.ActionNode{NodeType: parse.NodeAction, Pipe: pipe}}
}

func command(at parse.Pos, function string, args ...parse.Node) *parse.CommandNode {
	return &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: append([]parse.Node{parse.NewIdentifier(function).SetPos(at)}, args...)}
}

func literal(at parse.Pos, text string) parse.Node {
	return &parse.StringNode{NodeType: parse.NodeString, Pos: at, Quoted: strconv.Quote(text), Text: text}
}

// added matches the calls of count in an error that quotes a part of the template.
var added = lazyregexp.New(` \| _returned "\w+"`)
