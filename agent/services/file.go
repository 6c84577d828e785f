//go:build linux && !client

package services

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/agent/config"
	"syncagent/agent/inforce"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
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

// Parse reads the text of a file. The error lists all faults with their lines.
func Parse(name string, text []byte) (File, error) { return parse(name, text, (*Definition).check) }

func parse(name string, text []byte, check func(*Definition) error) (f File, err error) {
	groups, faults := config.ParseServices(text)
	if len(groups) > maxGroups {
		faults = append(faults, config.Fault{Message: fmt.Sprintf("%d groups, the limit is %d", len(groups), maxGroups)})
	}
	f.groups = groups
	for i := range groups {
		g := &groups[i]
		add := func(key string, d Definition) {
			d.group, d.OfGroup = g.Name, true
			d.Name = strings.ReplaceAll(d.Name, Self, "self") // a service without a name has that of its path
			if err := check(&d); err != nil {
				faults = append(faults, g.Fault(key, err.Error()))
			}
			f.definitions = append(f.definitions, d)
		}
		for n := range g.Mirrors {
			m := &g.Mirrors[n]
			prefix, _ := record.CleanPrefix(m.Prefix) // faults has the error
			s := unit.Service{Kind: unit.Mirror, Name: m.Name, From: prefix, To: filepath.Clean(m.Dir)}
			add(fmt.Sprintf("mirrors[%d]", n), Definition{Service: s, Flags: config.Flags(m), closed: func() string { return spec.Closed(m) }})
		}
		for n := range g.Templates {
			t := &g.Templates[n]
			s := unit.Service{Kind: unit.Render, Name: t.Name, From: t.Source, To: filepath.Clean(t.Destination)}
			add(fmt.Sprintf("templates[%d]", n), Definition{Service: s, Flags: config.Flags(t), closed: func() string { return spec.Closed(t) }})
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
	}
	if len(all) > maxServices {
		return nil, fmt.Errorf("%d services, the limit is %d", len(all), maxServices)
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

// Compare returns the changes that lead from one list of services to another.
func Compare(before, after []Definition) (changes []Change) {
	for _, d := range after {
		switch old := findBy(before, d.sameUnit); {
		case old == nil:
			changes = append(changes, Change{Verb: "add", Service: d.String()})
		case !old.equal(&d):
			changes = append(changes, Change{Verb: "change", Service: d.String(), Settings: d.Differences(old)})
		}
	}
	for _, d := range before {
		if findBy(after, d.sameUnit) == nil {
			changes = append(changes, Change{Verb: "remove", Service: d.String()})
		}
	}
	return changes
}

// Differences names the settings in which two definitions of one kind differ.
func (d *Definition) Differences(old *Definition) []string {
	mine, theirs := d.settings(), old.settings()
	differ := map[string]bool{}
	for name, value := range mine {
		differ[name] = theirs[name] != value
	}
	for name, value := range theirs {
		differ[name] = mine[name] != value
	}
	maps.DeleteFunc(differ, func(_ string, differs bool) bool { return !differs })
	return slices.Sorted(maps.Keys(differ))
}

func (d *Definition) settings() map[string]string {
	all := map[string]string{"prefix": d.From, "dir": d.To}
	if d.Kind == unit.Render {
		all = map[string]string{"source": d.From, "destination": d.To}
	}
	maps.Copy(all, d.Flags)
	if all["preserve-mode"] == "true" { // 0.9.0 has recorded what is the default now, and an upgrade must start no trial
		delete(all, "preserve-mode")
	}
	return all
}
