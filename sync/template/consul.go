package template

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"text/template"
	"time"

	"syncagent/internal/record"
)

// sharedFunctions are those of both programs. Some stand in place of those of text/template, to be bounded.
var sharedFunctions = template.FuncMap{
	"printf": printf, "print": fmt.Sprint, "println": fmt.Sprintln,
	"html": template.HTMLEscaper, "js": template.JSEscaper, "urlquery": template.URLQueryEscaper,
	"toLower": strings.ToLower, "toUpper": strings.ToUpper,
	"base64Encode": base64Encode, "base64Decode": base64Decode, "parseBool": parseBool, "shellQuote": shellQuote,
	"hostname": os.Hostname,
}

// consul returns the functions of consul-template that need nothing but the store and this host.
func (r *run) consul() template.FuncMap {
	functions := maps.Clone(sharedFunctions)
	if strings.Contains(r.t.Text, "sprig_") { // there are two hundred
		for name, fn := range r.sprigs() {
			functions["sprig_"+name] = fn
		}
	}
	maps.Copy(functions, template.FuncMap{
		"key":          r.key,
		"keyExists":    func(key string) (bool, error) { return r.exists(key, r.get) },
		"keyExistsGet": r.keyExistsGet,
		"keyOrDefault": r.keyOrDefault,
		"ls":           func(key string) ([]*Pair, error) { return r.pairs(key, false, false) },
		"safeLs":       r.safeLs,
		"tree":         func(key string) ([]*Pair, error) { return r.pairs(key, true, false) },
		"safeTree":     r.safeTree,

		"env":             func(name string) (string, error) { v, _, err := r.getenv(name); return v, err },
		"envOrDefault":    r.envOrDefault,
		"mustEnv":         r.mustEnv,
		"self":            r.self,
		"file":            r.file,
		"timestamp":       r.timestamp,
		"executeTemplate": r.executeTemplate,
		"scratch":         func() scratch { return r.scratch },

		"byKey": byKey, "explode": explode, "explodeMap": explodeMap,
		"mergeMap": mergeMap, "mergeMapWithOverride": mergeMapWithOverride,
		"in":             in,
		"contains":       func(v, list any) (bool, error) { return in(list, v) },
		"containsAll":    counting(func(found, all int) bool { return found == all }),
		"containsAny":    counting(func(found, _ int) bool { return found > 0 }),
		"containsNone":   counting(func(found, _ int) bool { return found == 0 }),
		"containsNotAll": counting(func(found, all int) bool { return found < all }),
		"loop":           loop,

		"add": sum.piped, "subtract": difference.piped, "multiply": product.piped, "divide": quotient.piped, "modulo": remainder.piped,
		"minimum": minimum, "maximum": maximum,

		"join":       func(sep string, list []string) (string, error) { return join(list, sep) },
		"split":      split,
		"splitToMap": splitToMap,
		"replaceAll": func(from, to, s string) (string, error) { return replace(s, from, to, -1) },
		"regexMatch": regexMatch, "regexReplaceAll": regexReplaceAll,
		"indent":     indent,
		"trim":       func(cutset, s string) string { return strings.Trim(s, cutset) },
		"trimPrefix": func(prefix, s string) string { return strings.TrimPrefix(s, prefix) },
		"trimSuffix": func(suffix, s string) string { return strings.TrimSuffix(s, suffix) },
		"trimSpace":  strings.TrimSpace,
		"toTitle":    title,

		"parseFloat": parseFloat, "parseInt": parseInt, "parseUint": parseUint,
		"parseJSON": parseJSON, "parseYAML": parseYAML,
		"toJSON": toJSON(false, false), "toJSONPretty": toJSON(true, false),
		"toUnescapedJSON": toJSON(false, true), "toUnescapedJSONPretty": toJSON(true, true),
		"toYAML": toYAML, "toTOML": toTOML,
		"base64URLEncode": base64URLEncode, "base64URLDecode": base64URLDecode,
		"md5sum": md5sum, "sha256Hex": sha256Hex, "hmacSHA256Hex": hmacSHA256Hex,
	})
	return functions
}

// key returns the value of a key, and nothing for an empty one: a template may take the name from a variable that is not set.
func (r *run) key(key string) (string, error) {
	if key == "" {
		return "", nil
	}
	v, err := r.need(key)
	return v.Text, err
}

func (r *run) keyOrDefault(key, fallback string) (string, error) {
	v, _, err := r.get(key)
	if v.Text == "" {
		return fallback, err
	}
	return v.Text, err
}

func (r *run) keyExistsGet(key string) (*Pair, error) {
	v, there, err := r.get(key)
	return &Pair{Path: r.keyOf(v.Path), Key: r.keyOf(v.Path), Value: v.Text, Exists: there}, err
}

func (r *run) safeLs(key string) ([]*Pair, error)   { return r.pairs(key, false, true) }
func (r *run) safeTree(key string) ([]*Pair, error) { return r.pairs(key, true, true) }

// pairs returns the values below a prefix, all or those without a further slash. A safe list keeps renewed values that may have expired
// only because this host is cut off, see expired.go, and its last items if it has no others, see emptied.go.
func (r *run) pairs(key string, all, safe bool) ([]*Pair, error) {
	prefix, values, err := r.list(key, true, safe)
	isItem := func(v Value) bool {
		below := record.Relative(prefix, v.Path)
		return below != "" && (all || !strings.Contains(below, "/"))
	}
	switch {
	case !safe || key == "" || err != nil:
	case slices.ContainsFunc(values, isItem):
		r.hasSafeItems = true
	default:
		values, err = r.keepLast(prefix, isItem)
	}
	pairs := []*Pair{}
	for _, v := range values {
		if isItem(v) {
			pairs = append(pairs, &Pair{Path: r.keyOf(v.Path), Key: record.Relative(prefix, v.Path), Value: v.Text, Exists: true})
		}
	}
	return pairs, err
}

func (r *run) envOrDefault(name, fallback string) (string, error) {
	if value, set, err := r.getenv(name); set || err != nil {
		return value, err
	}
	return fallback, nil
}

func (r *run) mustEnv(name string) (string, error) {
	value, _, err := r.getenv(name)
	if err == nil && value == "" {
		err = fmt.Errorf("the environment variable %s is not set", name)
	}
	return value, err
}

// timestamp returns the time of the latest used write, by default as RFC 3339.
func (r *run) timestamp(format ...string) (string, error) {
	r.timed = true
	switch {
	case len(format) == 0:
		return r.now.Format(time.RFC3339), nil
	case len(format) > 1:
		return "", fmt.Errorf("want one format, not %d", len(format))
	case format[0] == "unix":
		return fmt.Sprint(r.now.Unix()), nil
	}
	return r.now.Format(format[0]), nil
}

// scratch holds what a template sets while it runs.
type scratch map[string]any

func (s scratch) Key(name string) bool { _, there := s[name]; return there }
func (s scratch) Get(name string) any  { return s[name] }

func (s scratch) Set(name string, v any) string {
	s[name] = v
	return ""
}

// SetX sets what is not set.
func (s scratch) SetX(name string, v any) string {
	if !s.Key(name) {
		s[name] = v
	}
	return ""
}

// MapSet sets an entry of a map.
func (s scratch) MapSet(name, key string, v any) (string, error) {
	m, err := s.in(name)
	if err == nil {
		m[key] = v
	}
	return "", err
}

// MapSetX sets an entry of a map if it is not set.
func (s scratch) MapSetX(name, key string, v any) (string, error) {
	m, err := s.in(name)
	if _, there := m[key]; !there && err == nil {
		m[key] = v
	}
	return "", err
}

// MapValues returns the values of a map in the order of their keys.
func (s scratch) MapValues(name string) []any {
	m, _ := s[name].(map[string]any)
	return valuesOf(m)
}

func (s scratch) in(name string) (map[string]any, error) {
	if !s.Key(name) {
		s[name] = map[string]any{}
	}
	m, ok := s[name].(map[string]any)
	if !ok {
		return nil, fmt.Errorf("%s is not a map", name)
	}
	return m, nil
}

func (r *run) executeTemplate(name string, data ...any) (string, error) {
	if len(data) > 1 {
		return "", fmt.Errorf("want one value for the template, not %d", len(data))
	}
	if r.parsed.Lookup(name) == nil {
		return "", fmt.Errorf("there is no template of this name")
	}
	var dot any
	if len(data) == 1 {
		dot = data[0]
	}
	out := output{shared: &r.buffered, run: r}
	err := r.parsed.ExecuteTemplate(&out, name, dot)
	r.buffered -= out.text.Len()
	return out.text.String(), err
}
