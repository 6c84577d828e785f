package template

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Functions of lists and maps. Their errors quote no argument.

// byKey groups pairs by the first segment of their keys.
func byKey(pairs []*Pair) map[string]map[string]*Pair {
	groups := map[string]map[string]*Pair{}
	for _, p := range pairs {
		top, key, more := strings.Cut(p.Key, "/")
		if !more {
			continue
		}
		if groups[top] == nil {
			groups[top] = map[string]*Pair{}
		}
		below := *p
		below.Key = key
		groups[top][key] = &below
	}
	return groups
}

// explode makes nested maps of keys with slashes.
func explode(pairs []*Pair) (map[string]any, error) {
	flat := make(map[string]any, len(pairs))
	for _, p := range pairs {
		flat[p.Key] = p.Value
	}
	return explodeMap(flat)
}

func explodeMap(flat map[string]any) (map[string]any, error) {
	top, made := map[string]any{}, 0
	for _, key := range slices.Sorted(maps.Keys(flat)) {
		if strings.Count(key, "/") > maxNested {
			return nil, errNested
		}
		if made > maxRead/mapOverhead {
			return nil, errTooLarge
		}
		at, segments := top, strings.Split(key, "/")
		for _, s := range segments[:len(segments)-1] {
			if at[s] == nil {
				at[s] = map[string]any{}
				made++
			}
			next, ok := at[s].(map[string]any)
			if !ok {
				return nil, fmt.Errorf("%s has a value, and others below it", s)
			}
			at = next
		}
		if last := segments[len(segments)-1]; last != "" {
			at[last] = flat[key]
		}
	}
	return top, nil
}

func mergeMap(to, from map[string]any) map[string]any { return merge(false)(to, from) }

func mergeMapWithOverride(to, from map[string]any) map[string]any { return merge(true)(to, from) }

// merge returns a function that adds the entries of maps to the first one, which templates use to collect maps in a loop. Maps of
// the same name are merged in turn. Otherwise a name that exists keeps its value, even false or null, unless override is set.
func merge(override bool) func(to map[string]any, from ...map[string]any) map[string]any {
	return func(to map[string]any, from ...map[string]any) map[string]any {
		for _, m := range from {
			mergeInto(to, copyMap(m), override) // the copy keeps a later merge from changing shared defaults
		}
		return to
	}
}

func mergeInto(to, from map[string]any, override bool) {
	for name, v := range from {
		old := to[name]
		oldMap, wasMap := mapOf(old)
		newMap, isMap := mapOf(v)
		switch {
		case wasMap && isMap:
			mergeInto(oldMap, newMap, override)
		case override, missing(old) && !isNull(old):
			to[name] = v
		}
	}
}

func copyMap(m map[string]any) map[string]any {
	copied := make(map[string]any, len(m))
	for name, v := range m {
		copied[name] = deepCopy(v)
	}
	return copied
}

// deepCopy copies all that a function can change.
func deepCopy(v any) any {
	switch v := v.(type) {
	case numbered:
		return numbered(copyMap(v))
	case []string:
		return slices.Clone(v)
	case []any:
		list := make([]any, len(v))
		for i := range v {
			list[i] = deepCopy(v[i])
		}
		return list
	}
	if m, ok := mapOf(v); ok {
		return copyMap(m)
	}
	return v
}

// elements returns the elements of a list.
func elements(list any) ([]any, error) {
	if all, ok := list.([]any); ok {
		return all, nil
	}
	if !isList(list) {
		return nil, fmt.Errorf("want a list, not %s", describe(list))
	}
	from := reflect.ValueOf(list)
	all := make([]any, from.Len())
	for i := range all {
		all[i] = from.Index(i).Interface()
	}
	return all, nil
}

func among(list []any, v any) bool {
	return slices.ContainsFunc(list, func(element any) bool { return same(element, v) })
}

// has reports whether a list has an element.
func has(v, list any) (bool, error) {
	if text, isText := v.(string); isText {
		if texts, ok := list.([]string); ok {
			return slices.Contains(texts, text), nil
		}
	}
	all, err := elements(list)
	return among(all, v), err
}

// in reports whether a list has an element, or a text contains another.
func in(list, v any) (bool, error) {
	text, isText := list.(string)
	if !isText {
		return has(v, list)
	}
	part, ok := v.(string)
	if !ok {
		return false, fmt.Errorf("a text cannot contain %s", describe(v))
	}
	return strings.Contains(text, part), nil
}

// counting returns a function that judges by how many of some values are in a list.
func counting(holds func(found, all int) bool) func(values []any, list any) (bool, error) {
	return func(values []any, list any) (bool, error) {
		found := 0
		for _, v := range values {
			there, err := in(list, v)
			if err != nil {
				return false, err
			}
			if there {
				found++
			}
		}
		return holds(found, len(values)), nil
	}
}
