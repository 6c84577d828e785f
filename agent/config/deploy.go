package config

import (
	"reflect"
	"slices"

	"github.com/goccy/go-yaml/ast"
)

// DecodeDeploy reads a deploy file into a struct, by the yaml tags of its fields. A list with the tag nonempty must have an entry if its
// key is there, and the tag says what to do otherwise. Unlike a configuration, the file may have anchors and aliases.
func DecodeDeploy[T any](file string, text []byte, into *T, hint string) error {
	r := newReader()
	r.deploy = &aliases{anchors: map[string]ast.Node{}}
	r.value(r.document(text), setting{value: reflect.ValueOf(into).Elem()})
	return r.faults.withHint(file, hint)
}

// checkNotEmpty applies the tag nonempty to a setting that has been read.
func (r *reader) checkNotEmpty(key ast.Node, s setting) {
	if instead := s.tag.Get("nonempty"); instead != "" && s.value.Len() == 0 {
		r.fault(key, "", "%s is empty; %s", key.GetToken().Value, instead)
	}
}

// maxValues bounds the values of a deploy file, each counted as often as aliases repeat it. Without aliases, a file has fewer.
const maxValues = 200_000

// maxMerges bounds a chain of mappings that each merge the next. A deploy file has at most 256 directories.
const maxMerges = 256

// aliases is what a reader needs to follow them.
type aliases struct {
	anchors map[string]ast.Node
	values  int // read so far
	merging int // the depth of merge
}

// resolve returns the value that an anchor marks, or that an alias names; nil after a fault.
func (r *reader) resolve(n ast.Node) ast.Node {
	if r.deploy == nil || n == nil {
		return n
	}
	r.deploy.values++
	if r.deploy.values == maxValues {
		r.fault(n, "", "with its aliases, the file has %d values or more", maxValues)
	}
	if r.deploy.values >= maxValues {
		return nil
	}
	switch n := n.(type) {
	case *ast.AnchorNode:
		r.deploy.anchors[n.Name.GetToken().Value] = n.Value
		return n.Value
	case *ast.AliasNode:
		value, known := r.deploy.anchors[n.Value.GetToken().Value]
		if !known {
			r.fault(n, "", "no anchor has the name of this alias: a pattern that begins with * needs quotes")
		}
		return value
	}
	return n
}

// merge reads the mappings that the key << names. The first of them wins, and the keys of m itself are read later.
func (r *reader) merge(m ast.MapNode, s setting) {
	for it := m.MapRange(); r.deploy != nil && it.Next() && !r.stopped(); {
		if !it.Key().IsMergeKey() {
			continue
		}
		if r.deploy.merging > maxMerges {
			r.fault(it.Key(), "", "merges lie more than %d deep in each other: does one name itself?", maxMerges)
			return
		}
		value := r.resolve(it.Value())
		merged := []ast.Node{value}
		if list, isList := value.(*ast.SequenceNode); isList {
			merged = list.Values
		}
		for _, n := range slices.Backward(merged) {
			if r.stopped() {
				return
			}
			r.deploy.merging++
			r.value(n, s)
			r.deploy.merging--
		}
	}
}
