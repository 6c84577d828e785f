package template

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"path"
	"reflect"
	"slices"
	"strings"
	"text/template"
	"time"

	"github.com/huandu/xstrings"

	"syncagent/internal/record"
)

// KV is a value as templates of confd see it.
type KV struct{ Key, Value string }

// confd returns the functions of confd that need nothing but the store and this host.
func (r *run) confd() template.FuncMap {
	functions := maps.Clone(sharedFunctions)
	sprigs := r.sprigs()
	for name := range strings.FieldsSeq(`default ternary coalesce empty toJson fromJson toPrettyJson nindent quote squote regexMatch
		regexFind regexReplaceAll repeat nospace snakecase kebabcase list hasKey keys values append pluck sha256sum`) {
		functions[name] = sprigs[name] // those that confd 0.41 has as well
	}
	functions["indent"] = func(spaces int, s string) (string, error) {
		if s == "" {
			return "", nil
		}
		return pad(spaces, s)
	}
	maps.Copy(functions, template.FuncMap{
		"exists": func(key string) (bool, error) { return r.exists(key, r.lookUp) },
		"get":    r.confdGet,
		"gets":   r.gets,
		"getv":   r.getv,
		"getvs":  r.getvs,
		"ls":     func(key string) ([]string, error) { return r.names(key, false) },
		"lsdir":  func(key string) ([]string, error) { return r.names(key, true) },

		"safeLs": r.safeLs, "safeTree": r.safeTree, // confd lacks them, and a list of backends needs one

		"getenv":     r.confdGetenv,
		"fileExists": r.fileExists,
		"datetime":   func() time.Time { r.timed = true; return r.now },

		"base": path.Base, "dir": path.Dir,
		"map":  dict,
		"json": unmarshal[map[string]any], "jsonArray": unmarshal[[]any],
		"split":      splitAll,
		"join":       join,
		"replace":    replace,
		"contains":   strings.Contains,
		"trimSuffix": strings.TrimSuffix,
		"atoi":       atoi,
		"reverse":    reverse, "sortByLength": sortByLength, "sortKVByLength": sortKVByLength,
		"add": sum.apply, "sub": difference.apply, "mul": product.apply, "div": quotient.apply, "mod": remainder.apply,
		"seq": seq,

		"dict": dict, "fromJson": unmarshal[any], "trimPrefix": strings.TrimPrefix, "camelcase": camelcase,
		"include": r.include, "self": r.self,
	})
	return functions
}

func (r *run) confdGet(key string) (KV, error) {
	v, err := r.need(key)
	return KV{"/" + r.keyOf(v.Path), v.Text}, err
}

func (r *run) getv(key string, fallback ...string) (string, error) {
	if len(fallback) == 0 {
		v, err := r.need(key)
		return v.Text, err
	}
	v, there, err := r.lookUp(key)
	if !there {
		return fallback[0], err
	}
	return v.Text, err
}

// lookUp reads a value that may be missing. As in confd, there is none if the key is empty or no valid path: a part of it may come
// from a variable that is not set.
func (r *run) lookUp(key string) (Value, bool, error) {
	key, err := r.filledKey(key)
	if err != nil {
		return Value{}, false, err
	}
	_, invalid := r.pathOf(key)
	if key == "" || invalid != nil {
		return Value{}, false, nil //nolint:nilerr // no value has such a path
	}
	return r.get(key)
}

// absolute returns a key or pattern with its first slash. confd finds nothing without it, and does not say so. An empty one stays empty.
func absolute(key string) string {
	if key == "" || path.IsAbs(key) {
		return key
	}
	return "/" + key
}

// gets returns the values whose keys match a pattern of path.Match.
func (r *run) gets(pattern string) ([]KV, error) {
	if _, err := path.Match(pattern, ""); err != nil {
		return nil, errors.New("the pattern is not valid")
	}
	pattern, err := r.filledKey(absolute(pattern))
	if err != nil {
		return nil, err
	}
	_, values, err := r.list(keyAbove(pattern), true, false)
	list := []KV{}
	for _, v := range values {
		key := "/" + r.keyOf(v.Path)
		if ok, _ := path.Match(pattern, key); ok {
			list = append(list, KV{key, v.Text})
		}
	}
	return list, err
}

// keyAbove returns the key whose list holds all that matches a pattern.
func keyAbove(pattern string) string {
	special := strings.IndexAny(pattern, `*?[\`)
	if special < 0 {
		return pattern
	}
	return pattern[:strings.LastIndexByte(pattern[:special], '/')+1]
}

func (r *run) getvs(pattern string) ([]string, error) {
	list, err := r.gets(pattern)
	texts := []string{}
	for _, kv := range list {
		texts = append(texts, kv.Value)
	}
	slices.Sort(texts)
	return texts, err
}

// names returns the next segments below a key, each once; with dirs only those with more below them. As in confd, a key with a
// last slash is not listed itself, and the top has only what has nothing below.
func (r *run) names(key string, dirs bool) ([]string, error) {
	names := []string{}
	key, err := r.filledKey(absolute(key))
	if err != nil {
		return nil, err
	}
	prefix, values, err := r.list(key, false, false)
	for _, v := range values {
		name, _, more := strings.Cut(record.Relative(prefix, v.Path), "/")
		if name == "" && !strings.HasSuffix(key, "/") {
			name = path.Base(key)
		}
		if name != "" && (more || !dirs) && (!more || path.Clean(key) != "/") {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), err
}

func (r *run) confdGetenv(name string, fallback ...string) (string, error) {
	value, _, err := r.getenv(name)
	if value == "" && len(fallback) > 0 {
		return fallback[0], err
	}
	return value, err
}

// camelcase joins words, the first in small letters.
func camelcase(s string) string {
	words := strings.Split(xstrings.ToSnakeCase(s), "_")
	for i := 1; i < len(words); i++ {
		words[i] = title(words[i])
	}
	return strings.Join(words, "")
}

// dict makes a map of keys and values in turn.
func dict(list ...any) (map[string]any, error) {
	if len(list)%2 != 0 {
		return nil, errors.New("a key has no value")
	}
	m := map[string]any{}
	for i := 0; i < len(list); i += 2 {
		key, ok := textOf(list[i])
		if !ok {
			return nil, fmt.Errorf("a key is %s: want a text", describe(list[i]))
		}
		m[key] = list[i+1]
	}
	return m, nil
}

// seq returns the numbers from the first to the last.
func seq(first, last int) ([]int, error) {
	if first > last {
		return nil, nil
	}
	list, err := span(first, last)
	return append(list, last), err
}

// reverse returns a list in the opposite order, and of the same type.
func reverse(list any) (any, error) {
	if !isList(list) {
		return nil, fmt.Errorf("want a list, not %s", describe(list))
	}
	from := reflect.ValueOf(list)
	to := reflect.MakeSlice(from.Type(), from.Len(), from.Len())
	for i := range from.Len() {
		to.Index(i).Set(from.Index(from.Len() - 1 - i))
	}
	return to.Interface(), nil
}

func sortByLength(list []string) []string {
	return slices.SortedStableFunc(slices.Values(list), func(a, b string) int { return cmp.Compare(len(a), len(b)) })
}

func sortKVByLength(list []KV) []KV {
	return slices.SortedStableFunc(slices.Values(list), func(a, b KV) int { return cmp.Compare(len(a.Key), len(b.Key)) })
}
