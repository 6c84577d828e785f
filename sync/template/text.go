package template

import (
	"crypto/hmac"
	"crypto/md5" //nolint:gosec // templates use it for names, not for security
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/Masterminds/sprig/v3"
	"golang.org/x/text/cases"
	"golang.org/x/text/language"
)

// Functions of texts. Their errors quote no argument: it may be a secret. Those that can make much of little work out the size
// first.

func join(list []string, sep string) (string, error) {
	size := len(sep) * len(list)
	for _, s := range list {
		size += len(s)
	}
	if size > MaxText {
		return "", errLong
	}
	return strings.Join(list, sep), nil
}

// split returns nothing for an empty text, and ignores white space around it.
func split(sep, s string) ([]string, error) {
	s = strings.TrimSpace(s)
	if s == "" {
		return []string{}, nil
	}
	return splitAll(s, sep)
}

// splitAll is strings.Split for as many parts as a template may have.
func splitAll(s, sep string) ([]string, error) {
	if strings.Count(s, sep) > maxItems {
		return nil, errTooLarge
	}
	return strings.Split(s, sep), nil
}

func splitToMap(sep, assign, s string) (map[string]string, error) {
	m := map[string]string{}
	items, err := split(sep, s)
	for _, item := range items {
		if k, v, ok := strings.Cut(item, assign); ok {
			m[k] = v
		}
	}
	return m, err
}

func replace(s, from, to string, most int) (string, error) {
	n := strings.Count(s, from)
	if most >= 0 {
		n = min(n, most)
	}
	if len(s)+n*(len(to)-len(from)) > MaxText {
		return "", errLong
	}
	return strings.Replace(s, from, to, most), nil
}

func repeat(n int, s string) (string, error) {
	if n < 0 || n > MaxText || n*len(s) > MaxText {
		return "", errLong
	}
	return strings.Repeat(s, n), nil
}

// maxMatching is how many steps a regular expression may take: the length of the text times the size of its program.
const maxMatching = 1 << 27

// compile compiles a regular expression for a text.
func compile(pattern, s string) (*regexp.Regexp, error) {
	re, err := regexp.Compile(pattern)
	if err != nil {
		return nil, errors.New("the regular expression is not valid")
	}
	if tree, err := syntax.Parse(pattern, syntax.Perl); err == nil {
		if program, err := syntax.Compile(tree.Simplify()); err == nil && len(program.Inst)*len(s) > maxMatching {
			return nil, errors.New("the regular expression would take too long for this text")
		}
	}
	return re, nil
}

func regexMatch(pattern, s string) (bool, error) {
	re, err := compile(pattern, s)
	return err == nil && re.MatchString(s), err
}

func regexFind(pattern, s string) (string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return "", err
	}
	return re.FindString(s), nil
}

// regexFindAll returns the first matches, or with a negative number all.
func regexFindAll(pattern, s string, most int) ([]string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return nil, err
	}
	return bounded(most, func(most int) []string { return re.FindAllString(s, most) })
}

func regexSplit(pattern, s string, most int) ([]string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return nil, err
	}
	return bounded(most, func(most int) []string { return re.Split(s, most) })
}

// bounded calls a function that returns a list of at most so many texts, or with a negative number all.
func bounded(most int, list func(most int) []string) ([]string, error) {
	if most < 0 || most > maxItems {
		most = maxItems + 1
	}
	texts := list(most)
	if len(texts) > maxItems {
		return nil, errTooLarge
	}
	return texts, nil
}

func regexReplaceAll(pattern, to, s string) (string, error) {
	re, err := compile(pattern, s)
	if err != nil {
		return "", err
	}
	matches := re.FindAllStringSubmatchIndex(s, maxSteps+1)
	if len(matches) > maxSteps {
		return "", errSteps
	}
	var out []byte
	end := 0
	for _, at := range matches {
		out = re.ExpandString(append(out, s[end:at[0]]...), to, s, at)
		end = at[1]
		if len(out) > MaxText {
			return "", errLong
		}
	}
	return string(out) + s[end:], nil
}

// indent puts spaces before every line that is not empty.
func indent(spaces int, s string) (string, error) {
	if spaces < 0 || spaces > 1000 {
		return "", errors.New("want 0 to 1000 spaces")
	}
	if len(s)+spaces*(strings.Count(s, "\n")+1) > MaxText {
		return "", errLong
	}
	before := strings.Repeat(" ", spaces)
	var out strings.Builder
	for line := range strings.Lines(s) {
		if line != "\n" {
			out.WriteString(before)
		}
		out.WriteString(line)
	}
	return out.String(), nil
}

// title makes the first letter of every word a capital.
func title(s string) string { return cases.Title(language.Und, cases.NoLower).String(s) }

// wide matches a verb with a width or a precision of four digits.
var wide = regexp.MustCompile(`%[-+# 0-9.\[\]*]*\d{4}`)

// printf is that of fmt for formats that cannot make much of little.
func printf(format string, args ...any) (string, error) {
	longest := 1000 // the widest padding
	for _, a := range args {
		s := size{left: maxRead}
		s.take(reflect.ValueOf(a), 0)
		longest = max(longest, maxRead-s.left)
		if n := reflect.ValueOf(a); n.CanInt() && (n.Int() > 999 || n.Int() < -999) && strings.Contains(format, "*") {
			return "", errWide
		}
	}
	verbs := strings.ReplaceAll(format, "%%", "")
	if wide.MatchString(verbs) || strings.Count(verbs, "%")*longest > 4*MaxText {
		return "", errWide
	}
	return fmt.Sprintf(format, args...), nil
}

var errWide = errors.New("the result could be too long: want widths up to 999, and fewer verbs")

func base64Encode(s string) string    { return base64.StdEncoding.EncodeToString([]byte(s)) }
func base64URLEncode(s string) string { return base64.URLEncoding.EncodeToString([]byte(s)) }

func base64Decode(s string) (string, error)    { return decode(base64.StdEncoding, s) }
func base64URLDecode(s string) (string, error) { return decode(base64.URLEncoding, s) }

func decode(e *base64.Encoding, s string) (string, error) {
	b, err := e.DecodeString(s)
	if err != nil {
		return "", errors.New("it is not valid base64")
	}
	return string(b), nil
}

func md5sum(s string) string { return fmt.Sprintf("%x", md5.Sum([]byte(s))) } //nolint:gosec // see above

func sha256Hex(s string) string {
	sum := sha256.Sum256([]byte(s))
	return hex.EncodeToString(sum[:])
}

func hmacSHA256Hex(message, key string) string {
	h := hmac.New(sha256.New, []byte(key))
	h.Write([]byte(message))
	return hex.EncodeToString(h.Sum(nil))
}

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
	texts := functions["toStrings"].(func(any) []string)                       //nolint:forcetypeassert // it is part of sprig's interface
	wrap := functions["wrapWith"].(func(int, string, string) string)           //nolint:forcetypeassert // see above
	split := functions["splitn"].(func(string, int, string) map[string]string) //nolint:forcetypeassert // see above
	splitn := func(sep string, n int, s string) (map[string]string, error) {
		if _, err := splitAll(s, sep); err != nil {
			return nil, err
		}
		return split(sep, n, s), nil
	}
	for name, fn := range functions {
		functions[name] = checked(fn, nil)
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
			case 1, 2:
				return countable(p[0], p[len(p)-1], 1)
			case 3:
				return countable(p[0], p[2], p[1])
			}
			return nil
		}),
		"uniq": checked(functions["uniq"], short), "without": checked(functions["without"], short),
		"regexMatch": regexMatch, "regexFind": regexFind, "regexFindAll": regexFindAll, "regexSplit": regexSplit,
		"regexReplaceAll": func(pattern, s, to string) (string, error) { return regexReplaceAll(pattern, to, s) },
		"regexReplaceAllLiteral": func(pattern, s, to string) (string, error) {
			return regexReplaceAll(pattern, strings.ReplaceAll(to, "$", "$$"), s)
		},
		"toJson": toJSON(false, false), "toPrettyJson": toJSON(true, false), "toRawJson": toJSON(false, true),
		"fromJson": parseText,
		"keys":     keys, "values": valuesOf,
		"durationRound": checked(functions["durationRound"], func(args []any) error {
			if _, since := args[0].(time.Time); since {
				return errors.New("the result would be another one each time")
			}
			return nil
		}),
		"fail": r.fail,
	}) {
		functions[name] = fn
		if must := "must" + strings.ToUpper(name[:1]) + name[1:]; functions[must] != nil {
			functions[must] = fn
		}
	}
	functions["fromJson"] = func(s string) any { v, _ := parseText(s); return v } // what is not valid is nothing
	return functions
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

// short checks the arguments of functions that compare all elements with each other.
func short(args []any) error {
	const most = 10_000
	for _, a := range args {
		if v := reflect.ValueOf(a); v.Kind() == reflect.Slice && v.Len() > most {
			return fmt.Errorf("want lists of up to %d elements", most)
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

func parseText(s string) (any, error) { return unmarshal[any](s) }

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
