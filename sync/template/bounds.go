package template

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

// What a template may take. It runs in the agent, and any host that may write a value may have written it.
const (
	MaxTemplate = 1 << 20  // bytes of its text
	MaxText     = 16 << 20 // bytes of the result, and of each text that a function returns

	maxRead      = 64 << 20  // bytes of all values and files that it reads, and of a list or map
	maxAllocated = 256 << 20 // bytes of all that functions return: variables may hold it until the end
	maxValues    = 100_000   // that it reads
	maxItems     = 1_000_000 // of a list that functions make, and of a text that is read as JSON, where each takes a hundred bytes
	maxSteps     = 300_000   // rounds of loops and calls of functions
	maxDepth     = 100       // of templates that call each other
	maxNested    = 1000      // of lists and maps in each other: they are walked recursively
)

var (
	errSteps     = fmt.Errorf("more than %d steps: a loop in it does not end, or lists are too long", maxSteps)
	errDeep      = fmt.Errorf("templates call each other more than %d deep: does one call itself?", maxDepth)
	errNested    = fmt.Errorf("lists and maps lie more than %d deep in each other", maxNested)
	errLong      = fmt.Errorf("a text in it has more than %d MiB", MaxText>>20)
	errTooLarge  = fmt.Errorf("it reads more than %d MiB or %d values, or makes a list as large", maxRead>>20, maxValues)
	errAllocated = fmt.Errorf("its functions return more than %d MiB in all", maxAllocated>>20)
)

// bounds counts what a rendering takes.
type bounds struct {
	steps, depth, read, values, allocated int
	// changed says that a function has changed a list or map. What refers to it may have grown since it was measured, or even
	// hold itself, so from then on arguments are measured as well.
	changed bool
}

func (b *bounds) reads(size int) error {
	b.read, b.values = b.read+size, b.values+1
	if b.read > maxRead || b.values > maxValues {
		return errTooLarge
	}
	return nil
}

// step counts a round of a loop, or a call. text/template knows no context, so it is also where a rendering ends early.
func (r *run) step() (string, error) {
	r.steps++
	if r.steps > maxSteps {
		return "", errSteps
	}
	return "", r.ctx.Err()
}

func (r *run) enter() (string, error) {
	r.depth++
	if r.depth > maxDepth {
		return "", errDeep
	}
	return r.step()
}

func (r *run) leave() string {
	r.depth--
	return ""
}

// count adds calls of step to every loop of a parsed template, of enter and leave to every definition, and of shown to everything
// that is printed. The functions get their names after parsing, so that the text cannot call them.
func (r *run) count(t *template.Template) {
	functions := template.FuncMap{"_step": r.step, "_enter": r.enter, "_leave": r.leave, "_shown": r.shown}
	t.Funcs(functions)
	calls := template.Must(template.New("bounds").Funcs(functions).Parse("{{_step}}{{_enter}}{{_leave}}")).Root.Nodes
	for _, defined := range t.Templates() {
		if defined.Tree != nil && !r.counted[defined.Tree] {
			r.counted[defined.Tree] = true
			countLoops(defined.Root, calls[0])
			defined.Root.Nodes = slices.Concat(calls[1:2], defined.Root.Nodes, calls[2:])
		}
	}
}

func countLoops(list *parse.ListNode, step parse.Node) {
	if list == nil {
		return
	}
	for _, n := range list.Nodes {
		var b *parse.BranchNode
		switch n := n.(type) {
		case *parse.ActionNode:
			if len(n.Pipe.Decl) == 0 {
				show(n.Pipe)
			}
			continue
		case *parse.IfNode:
			b = &n.BranchNode
		case *parse.WithNode:
			b = &n.BranchNode
		case *parse.RangeNode:
			b = &n.BranchNode
		default:
			continue
		}
		countLoops(b.List, step)
		countLoops(b.ElseList, step)
		if n.Type() == parse.NodeRange {
			b.List.Nodes = slices.Insert(b.List.Nodes, 0, step)
		}
	}
}

// show hands the result of a pipe to shown, with the text of the pipe.
func show(p *parse.PipeNode) {
	text := p.String()
	p.Cmds = append(p.Cmds, &parse.CommandNode{NodeType: parse.NodeCommand, Pos: p.Pos, Args: []parse.Node{
		parse.NewIdentifier("_shown").SetPos(p.Pos), &parse.StringNode{NodeType: parse.NodeString, Pos: p.Pos, Quoted: strconv.Quote(text), Text: text},
	}})
}

// shown returns what is to be printed, unless there is nothing: text/template would write <no value>.
func (r *run) shown(pipe string, v any) (any, error) {
	if v == nil {
		return nil, fmt.Errorf("{{ %s }} is %w: use {{ with %[1]s }}{{ . }}{{ else }}...{{ end }}", pipe, errAbsent)
	}
	return v, measure(reflect.ValueOf(v), 2*MaxText)
}

// errAbsent is wrapped when a template would print something that does not exist.
var errAbsent = errors.New("not there, or null")

// changing are functions that change their first argument.
var changing = []string{
	"mergeMap", "mergeMapWithOverride", "scratch", "sprig_set", "sprig_unset", "sprig_merge", "sprig_mergeOverwrite", "sprig_mustMerge",
	"sprig_mustMergeOverwrite",
}

// guarded returns functions that count as steps and whose results are bounded.
func (r *run) guarded(functions template.FuncMap) template.FuncMap {
	out := template.FuncMap{}
	for name, fn := range functions {
		f := reflect.ValueOf(fn)
		out[name] = reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
			_, err := r.step()
			r.changed = r.changed || slices.Contains(changing, name)
			for i := 0; i < len(args) && r.changed && err == nil; i++ {
				err = measure(args[i], maxRead)
			}
			if err != nil {
				panic(err) // text/template makes it the error of the call
			}
			results := call(f, args)
			if err := r.allocate(results[0]); err != nil {
				panic(err)
			}
			return results
		}).Interface()
	}
	return out
}

// allocate bounds what a function returns: a text that is doubled forty times would fill any memory.
func (r *run) allocate(v reflect.Value) error {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	switch v.Kind() {
	case reflect.String:
		if v.Len() > MaxText {
			return errLong
		}
		r.allocated += v.Len()
	case reflect.Slice, reflect.Map: // what they hold was made before, or read
		r.allocated += v.Len() * overhead
	}
	if r.allocated > maxAllocated {
		return errAllocated
	}
	return measure(v, maxRead)
}

// overhead is what each element of a list or map takes at least.
const overhead = 16

// measure returns an error if a value takes more than the most, with all that it refers to, or if it is nested too deep.
func measure(v reflect.Value, most int) error {
	s := size{left: most}
	s.take(v, 0)
	switch {
	case s.deep:
		return errNested
	case s.left < 0:
		return errTooLarge
	}
	return nil
}

// size measures a value.
type size struct {
	left int
	deep bool
}

func (s *size) take(v reflect.Value, depth int) {
	s.left -= overhead
	s.deep = s.deep || depth > maxNested
	if s.left < 0 || s.deep {
		return
	}
	switch v.Kind() {
	case reflect.String:
		s.left -= v.Len()
	case reflect.Interface, reflect.Pointer:
		if !v.IsNil() {
			s.take(v.Elem(), depth)
		}
	case reflect.Slice, reflect.Array:
		for i := 0; i < v.Len() && s.left >= 0; i++ {
			s.take(v.Index(i), depth+1)
		}
	case reflect.Map:
		for entries := v.MapRange(); entries.Next() && s.left >= 0; {
			s.take(entries.Key(), depth+1)
			s.take(entries.Value(), depth+1)
		}
	case reflect.Struct:
		for i := 0; i < v.NumField() && s.left >= 0; i++ {
			s.take(v.Field(i), depth+1)
		}
	}
}

// parseable returns an error if a text of JSON or YAML may have more elements than there is memory for. Each of the marks is
// counted as one.
func parseable(s string, most int, marks ...string) error {
	items := 0
	for _, mark := range marks {
		items += strings.Count(s, mark)
	}
	if items > most {
		return fmt.Errorf("a text that is parsed has more than %d elements", most)
	}
	return nil
}

// capped collects a text up to a length.
type capped struct {
	text bytes.Buffer
	full bool
}

func (c *capped) Write(b []byte) (int, error) {
	if c.text.Len()+len(b) > MaxText {
		c.full = true
		return 0, errLong
	}
	return c.text.Write(b)
}
