package template

import (
	"errors"
	"fmt"
	"strings"

	"syncagent/internal/record"
	"syncagent/internal/text/lazyregexp"
)

// This file has what confd and consul-template add to the meaning of a key: the one limits a template to some keys, and the other lets a key
// name a datacenter.

// visibleParts returns the prefixes of the store for Template.Keys.
func (r *run) visibleParts() ([]string, error) {
	if len(r.t.Keys) == 0 {
		return []string{r.root}, nil
	}
	parts := make([]string, len(r.t.Keys))
	for i, key := range r.t.Keys {
		key, err := r.fill(key) // checkKeysFor judges its other words
		if err == nil {
			parts[i], err = pathBelow(r.root, key)
		}
		if err != nil {
			return nil, fmt.Errorf("keys: %w", err)
		}
	}
	return outermost(parts), nil
}

// sees reports whether the template may find a value at a path.
func (r *run) sees(path string) bool { return record.AnyCovers(r.visible, path) }

// visibleIn returns the parts of a prefix in which the template may find values.
func (r *run) visibleIn(prefix string) (parts []string) {
	if r.sees(prefix) {
		return []string{prefix}
	}
	for _, part := range r.visible {
		if record.Covers(prefix, part) {
			parts = append(parts, part)
		}
	}
	return parts
}

// consulSuffix matches the end of a key that Consul takes for a namespace, a partition or a datacenter. The name of a datacenter has no dot,
// unlike the domain of an e-mail address.
var consulSuffix = lazyregexp.New(`(\?(ns|partition|peer|sameness-group)=[\w=&-]*(@[\w-]+)?|@[\w-]+)$`)

var errFound = errors.New("a value was found")

// checkSuffix is for a key that has no value, or whose list is empty. It returns an error if the key has something without its consulSuffix:
// the template then means that, and would get a default or an empty list in its place.
func (r *run) checkSuffix(key string, isList bool) error {
	if r.t.Functions == Confd || !strings.ContainsAny(key, "@?") { // the pattern would slow down templates with thousands of defaults
		return nil
	}
	suffix := consulSuffix().Find([]byte(key))
	if len(suffix) == 0 {
		return nil
	}
	path, err := r.pathOf(key[:len(key)-len(suffix)])
	if err == nil && r.sees(path) && !record.Reserved(path) && r.probe(path, isList) {
		return fmt.Errorf("%s exists, but %s counts as a part of the key here: remove it, since the store has no datacenters, namespaces or partitions",
			path, suffix)
	}
	return nil
}

// probe reports whether a path or a list has a value. The rendering depends on that, but not on the content. What cannot be read counts as
// absent: the template has not asked for it.
func (r *run) probe(path string, isList bool) (there bool) {
	if isList {
		err := r.from.List(path, false, func(Value) error { return errFound })
		there = errors.Is(err, errFound)
		if there || err == nil {
			r.used.prefixes[path] = struct{}{}
		}
		return there
	}
	v, there, err := r.from.Get(path)
	if err == nil {
		r.used.versions[path] = v.Version
	}
	return there && err == nil
}
