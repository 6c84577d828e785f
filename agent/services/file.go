//go:build linux && !client

package services

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/config"
	"syncagent/agent/inforce"
	"syncagent/sync/spec"
)

// Limits of a file. An agent takes the reports of 200 services, and one write has all copies.
const (
	maxGroups   = 100
	maxServices = 100 // of a host
)

// File has the definitions of all groups. The zero value has none.
type File struct {
	groups      []config.Group
	definitions []Definition // in the order of the file, which is the order in which they start
}

// Parse reads the text of a file. The error lists the faults with their lines.
func Parse(name string, text []byte) (f File, err error) {
	groups, faults := config.ParseServices(text)
	if len(groups) > maxGroups {
		faults = append(faults, config.Fault{Message: fmt.Sprintf("%d groups, the limit is %d", len(groups), maxGroups)})
	}
	if faults.TooMany() {
		return f, faults.ServicesErr(name)
	}
	f.groups = groups
	for i := range groups {
		g := &groups[i]
		add := func(key, name string, e spec.Entry) {
			d := newDefinition(g.Name, strings.ReplaceAll(name, Self, "self"), e) // a service without a name has that of its path
			if err := d.check(); err != nil {
				faults = append(faults, g.Fault(key, err.Error()))
			}
			f.definitions = append(f.definitions, d)
		}
		for n, m := range g.Mirrors {
			add(fmt.Sprintf("mirrors[%d]", n), m.Name, &m)
		}
		for n, t := range g.Templates {
			add(fmt.Sprintf("templates[%d]", n), t.Name, &t)
		}
	}
	return f, faults.ServicesErr(name)
}

// Warnings returns the settings that are accepted, but have no effect.
func (f *File) Warnings() (all config.Faults) {
	for i := range f.groups {
		all = append(all, f.groups[i].Warnings()...)
	}
	return all
}

// Groups returns the names of the groups.
func (f *File) Groups() (names []string) {
	for i := range f.groups {
		names = append(names, f.groups[i].Name)
	}
	return names
}

// Of returns the definitions of one group as they are written.
func (f *File) Of(group string) []Definition {
	return slices.DeleteFunc(slices.Clone(f.definitions), func(d Definition) bool { return d.group != group })
}

// For returns the services of a host that has this name and is in these groups. Several of them may have the same service.
func (f *File) For(name string, groups []string) (all []Definition, err error) {
	for _, written := range f.definitions {
		if !slices.Contains(groups, written.group) {
			continue
		}
		d, err := written.On(name)
		if err != nil {
			return nil, err
		}
		other := findBy(all, func(other *Definition) bool { return collide(&d, other, (*Definition).mayBeFile) })
		switch {
		case other == nil:
			all = append(all, d)
		case !other.equal(&d):
			return nil, fmt.Errorf("%s of %s and %s of %s have the same name or files", other, other.group, &d, d.group)
		}
		if len(all) > maxServices {
			return nil, fmt.Errorf("too many services, the limit is %d", maxServices)
		}
	}
	if err := f.checkRegistrations(groups); err != nil {
		return nil, err
	}
	return all, nil
}

// CheckAgainst returns an error if the file names a group that the policy lacks, or has services that collide on one of its hosts.
func (f *File) CheckAgainst(name string, policy *inforce.Policy) error {
	var faults config.Faults
	for i := range f.groups {
		g := &f.groups[i]
		if !policy.All.HasGroup(g.Name) {
			faults = append(faults, g.Fault("", "the policy has no such group; `syncagent acl show` lists them"))
		} else if _, err := f.For(Self, []string{g.Name}); err != nil {
			faults = append(faults, g.Fault("", err.Error()))
		}
	}
	for _, h := range f.onePerRole(HostsOf(policy)) {
		if _, err := f.For(h.Alias, h.Groups); err != nil && len(faults) == 0 {
			faults = append(faults, config.Fault{Message: fmt.Sprintf("on %s: %v", h.Alias, err)})
		}
	}
	return faults.ServicesErr(name)
}

// Change is what happens to one service.
type Change struct {
	Verb     string   `json:"change"` // add, change or remove
	Service  string   `json:"service"`
	Settings []string `json:"settings,omitempty"` // that change, named as their flags
}

// Comparer compares the services of many hosts. Those without {self} share their entries, so it compares each pair of entries once.
type Comparer map[[2]spec.Entry][]string

func (c Comparer) differences(d, old *Definition) []string {
	pair := [2]spec.Entry{d.Entry, old.Entry}
	if _, known := c[pair]; !known {
		c[pair] = d.Differences(old)
	}
	return c[pair]
}

// Compare returns the changes that lead from one list of services to another.
func (c Comparer) Compare(before, after []Definition) (changes []Change) {
	for _, d := range after {
		switch old := findBy(before, d.sameUnit); {
		case old == nil:
			changes = append(changes, Change{Verb: "add", Service: d.String()})
		case old.Service != d.Service || len(c.differences(&d, old)) > 0:
			changes = append(changes, Change{Verb: "change", Service: d.String(), Settings: c.differences(&d, old)})
		}
	}
	for _, d := range before {
		if findBy(after, d.sameUnit) == nil {
			changes = append(changes, Change{Verb: "remove", Service: d.String()})
		}
	}
	return changes
}

// Diff returns the settings in which two definitions of one kind differ.
func (d *Definition) Diff(old *Definition) []spec.Difference { return spec.Diff(old.Entry, d.Entry) }

// Differences names these settings by their flags, sorted.
func (d *Definition) Differences(old *Definition) (names []string) {
	for _, differs := range d.Diff(old) {
		names = append(names, spec.FlagName(differs.Key))
	}
	slices.Sort(names)
	return names
}
