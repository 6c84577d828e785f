package template

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"text/template"
	"unicode/utf8"
)

// Every call of a function goes through run.call, which applies the rules that all functions share: see trait.
//
// The memory of a call is bounded twice. Before it, the arguments are measured together, since a function may copy all of them. After
// it, the result is charged to the rendering, since a variable may keep it. Functions whose result can be much larger than their
// arguments work out its size themselves, and TestG10_NoFunctionMakesMuchOfLittle looks for those that do not.

const (
	mapOverhead = 320  // bytes that a map with one entry takes
	methodCost  = 128  // bytes that the call of a method may add to its receiver, as scratch.Set does
	maxVersion  = 1024 // bytes of a version of sprig's semver
)

var errNotUTF8 = errors.New("a text has bytes that are not UTF-8: encode it with base64Encode")

// function is a function of templates. Its parameters and its result may be of the type number.
type function struct {
	fn     reflect.Value
	traits trait
}

// is reports whether the function has one of the traits.
func (f *function) is(t trait) bool { return f.traits&t != 0 }

// guarded returns functions that are called through run.call.
func (r *run) guarded(functions template.FuncMap) template.FuncMap {
	out := make(template.FuncMap, len(functions))
	for name, fn := range functions {
		f := &function{reflect.ValueOf(fn), traitsOf(name)}
		out[name] = func(args ...any) (any, error) { return r.call(f, args) }
		if f.is(parses) {
			twin := &function{f.fn, f.traits &^ parses}
			r.twins[optionalPrefix+name] = func(args ...any) (any, error) { return r.call(twin, args) }
		}
	}
	return out
}

func (r *run) call(f *function, args []any) (any, error) {
	r.changed = r.changed || f.is(changes)
	if _, err := r.step(); err != nil {
		return nil, err
	}
	in, err := f.arguments(args)
	if err != nil {
		return nil, err
	}
	given, err := r.measureArguments(f, args)
	if err != nil {
		return nil, err
	}
	makesTexts := !f.is(shallow|merges|shares) && f.fn.Type().Out(0).Kind() != reflect.Bool
	var had carried
	if makesTexts {
		had = r.placeholders.among(args)
	}
	result, err := f.invoke(in)
	if err != nil {
		return nil, err
	}
	if err := r.checkResult(f, args, result); err != nil {
		return nil, err
	}
	if makesTexts {
		err = r.placeholders.note(f, &given, had, result)
	}
	return result, err
}

// arguments converts arguments to the types of the parameters.
func (f *function) arguments(args []any) ([]reflect.Value, error) {
	t := f.fn.Type()
	fixed := t.NumIn()
	switch {
	case t.IsVariadic() && len(args) < fixed-1:
		return nil, fmt.Errorf("wrong number of arguments: want at least %d, got %d", fixed-1, len(args))
	case t.IsVariadic():
		fixed--
	case len(args) != fixed:
		return nil, fmt.Errorf("wrong number of arguments: want %d, got %d", fixed, len(args))
	}
	in := make([]reflect.Value, len(args))
	for i, arg := range args {
		want := t.In(min(i, fixed))
		if i >= fixed {
			want = want.Elem()
		}
		if missing(arg) && !f.takesMissing(arg, want) {
			return nil, errArgument
		}
		var ok bool
		in[i], ok = convert(arg, want)
		if !ok {
			return nil, fmt.Errorf("argument %d is %s: want %s", i+1, describe(arg), wanted(want))
		}
	}
	return in, nil
}

// takesMissing reports whether a parameter takes this absent or null value.
func (f *function) takesMissing(arg any, want reflect.Type) bool {
	_, isNoText := arg.(noText)
	switch {
	case want.Kind() != reflect.Interface && want.Kind() != reflect.Map:
		return false
	case f.is(prints):
		return !isNoText // a test for the empty text would fail in silence
	}
	return f.is(passesMissing) || (f.is(takesNull|encodes) && isNull(arg))
}

// convert returns an argument as a value of a type; false if that would change its meaning.
func convert(arg any, want reflect.Type) (reflect.Value, bool) {
	if f, ok := arg.(float64); ok { // of a method
		arg = fromFloat(f, fraction).value()
	}
	v := reflect.ValueOf(arg)
	if v.IsValid() && v.Type().AssignableTo(want) {
		return v, true
	}
	n, isNumber := numberOf(arg)
	if want == reflect.TypeFor[number]() {
		return reflect.ValueOf(n), isNumber
	}
	to := reflect.New(want).Elem()
	i, isWhole := wholeOf(arg)
	switch {
	case missing(arg):
	case want.Kind() == reflect.String:
		text, ok := textOf(arg)
		return reflect.ValueOf(text), ok
	case want.Kind() == reflect.Bool:
		truth, ok := truthOf(arg)
		return reflect.ValueOf(truth), ok
	case to.CanInt() && isWhole && !to.OverflowInt(i):
		to.SetInt(i)
	case to.CanUint() && isWhole && i >= 0 && !to.OverflowUint(uint64(i)):
		to.SetUint(uint64(i))
	case to.CanFloat() && isNumber:
		to.SetFloat(n.float)
	default:
		return to, false
	}
	return to, true
}

// wanted names the type of a parameter for an error.
func wanted(t reflect.Type) string {
	zero := reflect.Zero(t)
	switch {
	case t == reflect.TypeFor[number]():
		return "a number; a text has to be parsed first"
	case zero.CanInt(), zero.CanUint():
		return "a whole number"
	case t.Kind() == reflect.Map:
		return "a map"
	case t == reflect.TypeFor[[]string]():
		return "a list of texts, as split returns it"
	}
	return describe(zero.Interface())
}

// invoke calls the function, and returns its result as a template holds it.
func (f *function) invoke(in []reflect.Value) (any, error) {
	switch fn := f.fn.Interface().(type) { // the usual types, since a call by reflection takes longer than most functions
	case func(string) string:
		return fn(in[0].String()), nil
	case func(string) (any, error):
		return fn(in[0].String())
	}
	out := f.fn.Call(in)
	if len(out) == 2 && !out[1].IsNil() {
		return nil, out[1].Interface().(error) //nolint:forcetypeassert // a second result is always an error
	}
	result := out[0].Interface()
	switch v := result.(type) {
	case number:
		return v.value(), nil
	case float64:
		if !finite(v) {
			return nil, errNotFinite
		}
		return fromFloat(v, fraction).value(), nil
	}
	if list := reflect.ValueOf(result); list.Kind() == reflect.Slice && list.IsNil() { // JSON would write null
		return reflect.MakeSlice(list.Type(), 0, 0).Interface(), nil
	}
	return result, nil
}

// measureArguments refuses arguments that are too large together, or hold something that the function would write wrongly.
func (r *run) measureArguments(f *function, args []any) (size, error) {
	s := size{left: 2 * maxRead, checksUTF8: f.is(needsUTF8)}
	switch {
	case f.is(shallow):
		return s, r.charge(methodCost)
	case f.is(merges):
		return s, r.allocateMerged(args[1:])
	case f.is(prints) && len(args) == 2 && args[0] == "%T":
		return s, nil
	}
	// A list or map was measured when it was made. Skipping one keeps a loop of look-ups in a large map linear.
	writes := f.is(prints | quotes | encodes)
	skip := !writes && !r.changed
	for _, arg := range args {
		if skip && (isList(arg) || reflect.ValueOf(arg).Kind() == reflect.Map) {
			skip = false
			continue
		}
		s.take(arg, 0)
	}
	switch {
	case writes && s.text > MaxText && !s.deep:
		return s, errLong
	case s.err() != nil:
		return s, s.err()
	case f.is(encodes) && s.left < 2*maxRead-2*MaxText:
		return s, errTooLarge
	case f.is(quotes|encodes) && s.absent, f.is(quotes) && s.null:
		return s, errElement
	case f.is(quotes) && s.notation:
		return s, errNotation
	case s.notUTF8:
		return s, errNotUTF8
	}
	return s, nil
}

// checkResult refuses a result that hides a failure, and charges the others.
func (r *run) checkResult(f *function, args []any, result any) error {
	text, _ := result.(string)
	switch {
	case f.is(parses):
		if err := r.required(args, result); err != nil {
			return err
		}
	case f.is(cuts) && !utf8.ValidString(text) && !slices.ContainsFunc(args, notUTF8):
		return errors.New("it would cut a character in two")
	}
	if f.is(shallow | merges) {
		return nil
	}
	return r.allocate(result, f.is(shares))
}

func notUTF8(v any) bool {
	text, _ := v.(string)
	return !utf8.ValidString(text)
}

// allocate charges what a function returns: a text that is doubled forty times would fill any memory.
func (r *run) allocate(v any, shared bool) error {
	if text, ok := v.(string); ok && len(text) > MaxText {
		return errLong
	}
	s := size{left: maxRead}
	s.take(v, 0)
	if err := s.err(); err != nil {
		return err
	}
	if c := reflect.ValueOf(v); shared && (c.Kind() == reflect.Slice || c.Kind() == reflect.Map) {
		return r.charge(c.Len() * overhead)
	}
	return r.charge(maxRead - s.left + s.maps*mapOverhead)
}

// allocateMerged charges the entries that a merge may add to a map. What they hold was charged when it was made.
func (r *run) allocateMerged(from []any) error {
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
func (r *run) returned(method string, result any) (any, error) {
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
