package template

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"text/template"
)

// The memory of a call is bounded twice. Before it, the arguments are measured together, since a function may copy all of them. After
// it, the result is charged to the rendering, since a variable may keep it. Functions whose result can be much larger than their
// arguments work out its size themselves, and TestG10_NoFunctionMakesMuchOfLittle looks for those that do not.

const (
	mapOverhead = 320  // bytes that a map with one entry takes
	methodCost  = 128  // bytes that the call of a method may add to its receiver, as scratch.Set does
	maxVersion  = 1024 // bytes of a version of sprig's semver
)

// Templates collect entries in a loop, with the next two kinds of functions. To measure the collection at each call would take
// quadratic time. It is measured when another function gets it, or when it is printed.
var (
	// shallow are functions that use one entry of a map, or choose one of their arguments. They neither walk nor copy anything.
	shallow = strings.Fields(`scratch sprig_set sprig_unset sprig_get sprig_hasKey sprig_dig sprig_default sprig_coalesce sprig_ternary
		sprig_empty hasKey default coalesce ternary empty`)
	// merging are functions that add their other arguments to the first one, and return it. They walk only the others.
	merging = strings.Fields("mergeMap mergeMapWithOverride sprig_merge sprig_mergeOverwrite sprig_mustMerge sprig_mustMergeOverwrite")
)

// changing are functions that change their first argument.
var changing = slices.Concat(merging, []string{"scratch", "sprig_set", "sprig_unset"})

// sharing are functions whose result holds only what was charged or read before, so only its top level is new. The names are in small
// letters, without sprig_ and must.
var sharing = strings.Fields(`append push prepend list tuple concat first last rest initial reverse slice compact uniq without
	dict map get pick omit pluck keys values sortbylength sortkvbylength ls safels tree safetree gets getvs keyexistsget`)

// passing are functions that return a text without writing their arguments into it. printf has bounds of its own.
var passing = []string{"executetemplate", "include", "typeof", "kindof", "printf"}

// guarded returns functions that count as steps, and whose arguments and results are bounded.
func (r *run) guarded(functions template.FuncMap) template.FuncMap {
	out := template.FuncMap{}
	for name, fn := range functions {
		f := reflect.ValueOf(fn)
		plain := strings.ToLower(strings.TrimPrefix(strings.TrimPrefix(name, "sprig_"), "must"))
		changes, shares := slices.Contains(changing, name), slices.Contains(sharing, plain)
		isShallow, merges := slices.Contains(shallow, name), slices.Contains(merging, name)
		prints := printsAnything(f.Type()) && !slices.Contains(passing, plain)
		passesOn := shares || isShallow || merges
		makesTexts := !passesOn && f.Type().Out(0).Kind() != reflect.Bool
		out[name] = reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
			r.changed = r.changed || changes
			_, err := r.step()
			switch {
			case err != nil:
			case isShallow:
				err = r.charge(methodCost)
			case merges:
				err = r.allocateMerged(spread(f.Type(), args)[1:])
			default:
				err = r.measureArguments(spread(f.Type(), args), prints)
			}
			if err != nil {
				panic(err) // text/template makes it the error of the call
			}
			var null nullArguments
			if makesTexts {
				null = r.placeholders.before(plain, f.Type(), args)
			}
			results := call(f, args)
			if isShallow || merges {
				return results
			}
			if err := r.allocate(results[0], shares); err != nil {
				panic(err)
			}
			if err := r.placeholders.after(plain, null, results[0]); err != nil {
				panic(err)
			}
			return results
		}).Interface()
	}
	return out
}

// printsAnything reports whether a function makes a text of values of any type.
func printsAnything(f reflect.Type) bool {
	for in := range f.Ins() {
		if in == reflect.TypeFor[any]() || in == reflect.TypeFor[[]any]() {
			return f.Out(0).Kind() == reflect.String
		}
	}
	return false
}

// spread returns the arguments of a call one by one, without interfaces around them.
func spread(f reflect.Type, args []reflect.Value) []reflect.Value {
	all := slices.Clone(args)
	if f.IsVariadic() {
		all = all[:len(all)-1]
		for _, arg := range args[len(args)-1].Seq2() {
			all = append(all, arg)
		}
	}
	for i, arg := range all {
		if arg.Kind() == reflect.Interface {
			all[i] = arg.Elem()
		}
	}
	return all
}

// measureArguments refuses arguments that are too large together, or too long for a function that prints them.
func (r *run) measureArguments(args []reflect.Value, prints bool) error {
	s := size{left: 2 * maxRead}
	// A list or map was measured when it was made. Skipping one keeps a loop of look-ups in a large map linear.
	skip := !prints && !r.changed
	for _, arg := range args {
		if kind := arg.Kind(); skip && (kind == reflect.Map || kind == reflect.Slice) {
			skip = false
			continue
		}
		s.take(arg, 0)
	}
	if prints && s.text > MaxText && !s.deep {
		return errLong
	}
	return s.err()
}

// allocate charges what a function returns: a text that is doubled forty times would fill any memory.
func (r *run) allocate(v reflect.Value, shares bool) error {
	if v.Kind() == reflect.Interface {
		v = v.Elem()
	}
	if v.Kind() == reflect.String && v.Len() > MaxText {
		return errLong
	}
	s := size{left: maxRead}
	s.take(v, 0)
	if err := s.err(); err != nil {
		return err
	}
	if kind := v.Kind(); shares && (kind == reflect.Slice || kind == reflect.Map) {
		return r.charge(v.Len() * overhead)
	}
	return r.charge(maxRead - s.left + s.maps*mapOverhead)
}

// allocateMerged charges the entries that a merge may add to a map. What they hold was charged when it was made.
func (r *run) allocateMerged(from []reflect.Value) error {
	s := size{left: maxRead}
	for _, v := range from {
		s.take(v, 0)
	}
	if err := s.err(); err != nil {
		return err
	}
	return r.charge(s.items*overhead + s.maps*mapOverhead)
}

func (r *run) charge(bytes int) error {
	r.allocated += bytes
	if r.allocated > maxAllocated {
		return errAllocated
	}
	return nil
}

// returned charges the result of a method, and passes it on. Methods belong to scratch, to times and to versions.
func (r *run) returned(method string, result reflect.Value) (reflect.Value, error) {
	err := r.charge(methodCost)
	switch {
	case err != nil, method == "Get": // what scratch has was charged when it was made
	case method == "SetPrerelease", method == "SetMetadata": // each later .String of the version would be a copy
		err = measure(result, 2*maxVersion)
	default:
		err = r.allocate(result, method == "MapValues")
	}
	return result, err
}

// comparisons replace eq and ne of text/template, which print lists and maps into their errors: with their secrets, at any size, and
// without end if a map holds itself. The others are replaced for the sake of whole numbers.
var comparisons = template.FuncMap{
	"lt": ordering(func(order int) bool { return order < 0 }),
	"le": ordering(func(order int) bool { return order <= 0 }),
	"gt": ordering(func(order int) bool { return order > 0 }),
	"ge": ordering(func(order int) bool { return order >= 0 }),
	"eq": equal,
	"ne": func(a, b any) (bool, error) {
		same, err := equal(a, b)
		return !same, err
	},
}

var builtinEqual = template.Must(template.New("").Parse("{{ if eq .A .B }}same{{ end }}"))

// equal reports whether a is equal to one of the others, by the rules of text/template.
func equal(a any, others ...any) (bool, error) {
	if len(others) == 0 {
		return false, errors.New("missing argument for comparison")
	}
	for _, b := range others {
		if same, err := equalTo(asFloat(a), asFloat(b)); same || err != nil {
			return same, err
		}
	}
	return false, nil
}

func equalTo(a, b any) (bool, error) {
	switch a.(type) {
	case string, int, bool:
		if reflect.TypeOf(a) == reflect.TypeOf(b) {
			return a == b, nil
		}
	}
	var out strings.Builder
	if err := builtinEqual.Execute(&out, struct{ A, B any }{emptied(a), emptied(b)}); err != nil {
		return false, fmt.Errorf("incompatible types for comparison: %T and %T", a, b)
	}
	return out.Len() > 0, nil
}

// emptied returns a list or map without its content, on which no comparison depends, and anything else as it is.
func emptied(v any) any {
	switch value := reflect.ValueOf(v); {
	case value.Kind() == reflect.Map && !value.IsNil():
		return reflect.MakeMap(value.Type()).Interface()
	case value.Kind() == reflect.Slice:
		return value.Slice(0, 0).Interface()
	}
	return v
}
