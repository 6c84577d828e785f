package template

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
)

// The functions of sprig, which consul-template calls sprig_NAME and newer versions of confd by their names. Those that can make
// much of little are bounded before they start.

// nondeterministic are functions of sprig that use the time or chance: the file would be another one each time.
var nondeterministic = []string{
	"ago", "shuffle", "randInt", "bcrypt", "htpasswd", "encryptAES", "genPrivateKey", "genCA", "genCAWithKey", "genSelfSignedCert",
	"genSelfSignedCertWithKey", "genSignedCert", "genSignedCertWithKey",
}

// sprigs returns the functions of sprig by their names there.
func (r *run) sprigs() template.FuncMap {
	functions := sprig.HermeticTxtFuncMap()
	for _, name := range nondeterministic {
		delete(functions, name)
	}
	wrap := functions["wrapWith"].(func(int, string, string) string)           //nolint:forcetypeassert // it is part of sprig's interface
	split := functions["splitn"].(func(string, int, string) map[string]string) //nolint:forcetypeassert // it is part of sprig's interface
	splitn := func(sep string, n int, s string) (map[string]string, error) {
		if _, err := splitAll(s, sep); err != nil {
			return nil, err
		}
		return split(sep, n, s), nil
	}
	for name, fn := range functions {
		functions[name] = checked(fn, nil)
	}
	for name := range strings.FieldsSeq("first last rest initial reverse compact append push prepend") {
		replaceWithMust(functions, name, checked(functions[name], listAt(0)))
	}
	for name, fn := range strictSprigs(functions) {
		replaceWithMust(functions, name, fn)
	}
	for name, fn := range (template.FuncMap{
		"repeat":  repeat,
		"replace": func(from, to, s string) (string, error) { return replace(s, from, to, -1) },
		"join":    func(sep string, list any) (string, error) { return join(texts(list), sep) },
		"indent":  pad,
		"nindent": func(spaces int, s string) (string, error) { s, err := pad(spaces, s); return "\n" + s, err },
		"wrapWith": func(width int, sep, s string) (string, error) {
			if len(s)/max(width, 1)*len(sep) > MaxText {
				return "", errLong
			}
			return wrap(width, sep, s), nil
		},
		"splitList": func(sep, s string) ([]string, error) { return splitAll(s, sep) },
		"splitn":    splitn,
		"split":     func(sep, s string) (map[string]string, error) { return splitn(sep, -1, s) },
		"until":     checked(functions["until"], func(args []any) error { return countable(append(args, 1)...) }),
		"untilStep": checked(functions["untilStep"], func(args []any) error { return countable(args...) }),
		"seq": checked(functions["seq"], func(args []any) error {
			switch p := args[0].([]int); len(p) { //nolint:forcetypeassert // it takes nothing else
			case 1:
				return countable(1, p[0], 1)
			case 2:
				return countable(p[0], p[1], 1)
			case 3:
				return countable(p[0], p[2], p[1])
			}
			return errors.New("want one, two or three numbers")
		}),
		"semver": checked(functions["semver"], brief), "semverCompare": checked(functions["semverCompare"], brief),
		"regexMatch": regexMatch, "regexFind": regexFind, "regexFindAll": regexFindAll, "regexSplit": regexSplit,
		"regexReplaceAll": func(pattern, s, to string) (string, error) { return regexReplaceAll(pattern, to, s) },
		"regexReplaceAllLiteral": func(pattern, s, to string) (string, error) {
			return regexReplaceAll(pattern, strings.ReplaceAll(to, "$", "$$"), s)
		},
		"toJson": toJSON(false, false), "toPrettyJson": toJSON(true, false), "toRawJson": toJSON(false, true),
		"keys": keys, "values": valuesOf,
		"fail": r.fail,
	}) {
		replaceWithMust(functions, name, fn)
	}
	return functions
}

// replaceWithMust replaces a function, and its twin that sprig calls mustName.
func replaceWithMust(functions template.FuncMap, name string, fn any) {
	functions[name] = fn
	if must := "must" + strings.ToUpper(name[:1]) + name[1:]; functions[must] != nil {
		functions[must] = fn
	}
}

var errArguments = errors.New("it does not take these values")

// checked returns a function whose errors do not quote its arguments, and which runs if check has no error for them.
func checked(fn any, check func(args []any) error) any {
	f := reflect.ValueOf(fn)
	return reflect.MakeFunc(f.Type(), func(args []reflect.Value) []reflect.Value {
		if check != nil {
			values := []any{}
			for _, a := range args {
				values = append(values, a.Interface())
			}
			if err := check(values); err != nil {
				panic(err)
			}
		}
		results := try(f, args)
		if results == nil || len(results) == 2 && !results[1].IsNil() {
			panic(errArguments)
		}
		return results
	}).Interface()
}

// try returns nothing if a function panics, as those of sprig do.
func try(f reflect.Value, args []reflect.Value) (results []reflect.Value) {
	defer func() { _ = recover() }()
	return call(f, args)
}

// call calls a function with the arguments that reflect.MakeFunc hands over.
func call(f reflect.Value, args []reflect.Value) []reflect.Value {
	if f.Type().IsVariadic() {
		return f.CallSlice(args)
	}
	return f.Call(args)
}

// countable returns an error if there are too many numbers from the first to the last by a step, or if their sums could overflow.
// With two arguments they begin at 0.
func countable(args ...any) error {
	var n [3]float64
	for i, a := range args {
		n[i+3-len(args)] = float64(a.(int)) //nolint:forcetypeassert // the functions take nothing else
	}
	first, last, step := n[0], n[1], max(1, math.Abs(n[2]))
	if math.Abs(last-first)/step > maxSteps || max(math.Abs(first), math.Abs(last), step) > 1<<60 {
		return errSteps
	}
	return nil
}

// brief checks the arguments of functions that parse versions, which takes a thousand times the memory of the text.
func brief(args []any) error {
	for _, a := range args {
		if text, _ := a.(string); len(text) > maxVersion {
			return fmt.Errorf("want versions of up to %d bytes", maxVersion)
		}
	}
	return nil
}

// fail ends the rendering. Its text is shown if the template has it as it is: it may be made of values.
func (r *run) fail(text string) (string, error) {
	if !strings.Contains(r.t.Text, text) {
		text = "the template refuses its values"
	}
	return "", errors.New(text)
}

// pad puts spaces before every line, also those that are empty.
func pad(spaces int, s string) (string, error) {
	before, err := repeat(spaces, " ")
	if err != nil {
		return "", err
	}
	s, err = replace(s, "\n", "\n"+before, -1)
	return before + s, err
}

// keys returns the keys of maps in order. sprig has them in any order, which would change the file each time.
func keys(all ...map[string]any) []string {
	list := []string{}
	for _, m := range all {
		list = append(list, slices.Sorted(maps.Keys(m))...)
	}
	return list
}

// valuesOf returns the values of a map in the order of the keys.
func valuesOf(m map[string]any) []any {
	list := []any{}
	for _, key := range keys(m) {
		list = append(list, m[key])
	}
	return list
}
