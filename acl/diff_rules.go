package acl

import (
	"slices"

	"syncagent/internal/record"
)

// This file finds the prefixes at which the rules of two policies differ for a subject. It compares the rules of a group once, not once
// for each of its hosts.

// grantee is the subject of a rule: a key, or by its name *, a group or a name in certificates.
type grantee struct {
	name string
	key  record.PublicKey
}

// ruleIndex has the rules of a policy by grantee, with {self} expanded.
type ruleIndex struct {
	policy      *Policy
	groups      []grantee            // by number
	read, write map[grantee][]string // prefixes, ascending
}

func indexRules(p *Policy) *ruleIndex {
	p = p.orNone()
	x := &ruleIndex{policy: p, groups: make([]grantee, len(p.groups)), read: map[grantee][]string{}, write: map[grantee][]string{}}
	for name, number := range p.groups {
		x.groups[number] = grantee{name: name}
	}
	singles := make(map[uint32]grantee, len(p.names))
	for _, w := range p.names {
		singles[w.number] = w.grantee()
	}
	add := func(to map[grantee][]string, g *grants, path string) {
		if g.all {
			to[everyone] = append(to[everyone], path)
		}
		for _, number := range g.groups {
			to[x.groups[number]] = append(to[x.groups[number]], path)
		}
		for _, number := range g.single {
			to[singles[number]] = append(to[singles[number]], path)
		}
	}
	add(x.read, &p.root.read, "/")
	add(x.write, &p.root.write, "/")
	for _, path := range slices.Sorted(p.Prefixes()) {
		add(x.read, &p.byPath[path].read, path)
		add(x.write, &p.byPath[path].write, path)
	}
	return x
}

var everyone = grantee{name: "*"}

func (w *principal) grantee() grantee {
	if w.identity {
		return grantee{key: w.key}
	}
	return grantee{name: w.alias}
}

// granteesOf returns those whose rules give rights to a subject.
func (x *ruleIndex) granteesOf(s subject) []grantee {
	if s.key.IsZero() {
		return []grantee{{name: s.name}}
	}
	w := x.policy.principal(s.key)
	if !w.live() {
		return nil
	}
	all := []grantee{w.grantee(), everyone}
	for _, number := range w.groups {
		all = append(all, x.groups[number])
	}
	return all
}

// below returns the prefixes at and below one at which a subject has a rule, in any order.
func (x *ruleIndex) below(s subject, prefix string) (paths []string) {
	for _, g := range x.granteesOf(s) {
		paths = append(paths, coveredBy(prefix, x.read[g])...)
		paths = append(paths, coveredBy(prefix, x.write[g])...)
	}
	return paths
}

// ruleComparison compares the rules of two policies.
type ruleComparison struct {
	before, after *ruleIndex
	differences   map[grantee][]string // those that are known so far
}

func compareRules(before, after *Policy) *ruleComparison {
	return &ruleComparison{indexRules(before), indexRules(after), map[grantee][]string{}}
}

// changedFor returns the prefixes at which a subject gains or loses a rule, ascending.
func (c *ruleComparison) changedFor(s subject) (paths []string) {
	was, is := c.before.granteesOf(s), c.after.granteesOf(s)
	for _, g := range was {
		if slices.Contains(is, g) {
			paths = append(paths, c.differenceOf(g)...)
		} else {
			paths = append(append(paths, c.before.read[g]...), c.before.write[g]...)
		}
	}
	for _, g := range is {
		if !slices.Contains(was, g) {
			paths = append(append(paths, c.after.read[g]...), c.after.write[g]...)
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

func (c *ruleComparison) differenceOf(g grantee) []string {
	paths, known := c.differences[g]
	if !known {
		paths = slices.Concat(inOnlyOne(c.before.read[g], c.after.read[g]), inOnlyOne(c.before.write[g], c.after.write[g]))
		c.differences[g] = paths
	}
	return paths
}

// inOnlyOne returns the symmetric difference of two ascending lists.
func inOnlyOne(a, b []string) (paths []string) {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] < b[0]:
			paths = append(paths, a[0])
			a = a[1:]
		case a[0] > b[0]:
			paths = append(paths, b[0])
			b = b[1:]
		default:
			a, b = a[1:], b[1:]
		}
	}
	return slices.Concat(paths, a, b)
}

// coveredBy returns the paths of an ascending list that are at or below a prefix. The result must not be changed.
func coveredBy(prefix string, paths []string) []string {
	if prefix == "/" {
		return paths
	}
	first, _ := slices.BinarySearch(paths, prefix+"/")
	end, _ := slices.BinarySearch(paths, prefix+"0") // the character after the slash
	if _, found := slices.BinarySearch(paths, prefix); found {
		return slices.Concat([]string{prefix}, paths[first:end])
	}
	return paths[first:end]
}
