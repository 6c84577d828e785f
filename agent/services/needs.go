package services

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
)

// Need is a right that the hosts of a service must have.
type Need struct {
	Path string // may have {self}
	Op   acl.Op // Read or Write
}

// use is what an outline says of the values that its service uses, beyond the one path that identifies it.
type use struct {
	op        acl.Op // of a mirror
	selects   bool   // a mirror has include or exclude
	prefix    string // of a template
	fromStore bool   // of a template
}

// Needs returns the paths and prefixes that a service is known to read or write.
func (o Outline) Needs() (needs []Need) {
	switch o.kind {
	case kindRegistration:
		return []Need{RegistrationNeed(o.from)}
	case kindTemplate:
		if !o.fromStore || o.prefix != "/" {
			needs = append(needs, Need{o.prefix, acl.Read})
		}
		if o.fromStore {
			needs = append(needs, Need{o.from, acl.Read})
		}
		return needs
	}
	for _, op := range []acl.Op{acl.Read, acl.Write} {
		if o.op&op != 0 {
			needs = append(needs, Need{o.from, op})
		}
	}
	return needs
}

// RegistrationNeed returns the need of a registration with this path. A rule can name only the part before an address.
func RegistrationNeed(pattern string) Need {
	if before, _, found := strings.Cut(pattern, "{address}"); found {
		pattern = path.Dir(before + "x")
	}
	return Need{spec.Unescaped(pattern), acl.Write}
}

// UsesAll reports whether the service uses every value below the paths of its needs. A template uses only those that its text names.
func (o Outline) UsesAll() bool { return o.kind == kindMirror && !o.selects }

// opOf returns the rights that a mirror needs in a mode.
func opOf(mode string) acl.Op {
	switch mode {
	case "push":
		return acl.Write
	case "both":
		return acl.Read | acl.Write
	}
	return acl.Read
}

// Rules has the rules of a policy by their subject.
type Rules map[string][]acl.Rule

// RulesOf sorts the rules of a policy.
func RulesOf(policy *acl.File) Rules {
	rules := Rules{}
	for _, r := range policy.Rules {
		rules[r.Subject] = append(rules[r.Subject], r)
	}
	return rules
}

// Granted returns the parts of a need that the rules give to a host: its own path, or prefixes below that.
func (rules Rules) Granted(h Host, n Need) (prefixes []string) {
	needed := selfpath.Expand(n.Path, h.Alias)
	for _, subject := range append([]string{"*", h.Alias, h.Key.String()}, h.Groups...) {
		for _, r := range rules[subject] {
			granted := selfpath.Expand(r.Path, h.Alias)
			switch {
			case r.Op&n.Op == 0:
			case record.Covers(granted, needed):
				return []string{needed}
			case record.Covers(needed, granted):
				prefixes = append(prefixes, granted)
			}
		}
	}
	return prefixes
}

// RuleFor returns the line of a policy that gives the right to a group. A rule cannot have a space, or {self} as a part of a segment,
// so it names the directory above such a segment.
func (n Need) RuleFor(group string) string {
	segments := strings.Split(n.Path, "/")
	i := slices.IndexFunc(segments, func(s string) bool {
		return strings.Contains(s, " ") || (s != selfpath.Word && strings.Contains(s, selfpath.Word))
	})
	if i < 0 {
		return fmt.Sprintf("%s %s %s", group, n.Path, n.Op)
	}
	above := cmp.Or(strings.Join(segments[:i], "/"), "/")
	return fmt.Sprintf("%s %s %s  # wider than needed: a rule cannot name %s", group, above, n.Op, n.Path)
}
