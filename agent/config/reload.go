package config

import (
	"reflect"
	"slices"
	"strings"
)

// CheckReload returns why a running agent keeps its settings. A file that was emptied or cut off is valid for a host without
// a network, and would stop everything here. Users and groups that are missing count only where the change names them:
// those that were deleted meanwhile must not hold up other changes.
func (c *Config) CheckReload(next *Config) error {
	found := next.Check()
	faults := found.Errors()
	switch {
	case next.Network == "":
		faults = append(faults, Fault{Key: "network", Message: "missing, though this agent runs: the file was emptied or cut off"})
	case next.Network != c.Network:
		faults = append(faults, Fault{Key: "network", Message: "this agent belongs to " + c.Network + "; another network needs another data_dir, and a restart"})
	}
	known := c.Check().Missing()
	for _, f := range found.Missing() {
		if !slices.ContainsFunc(known, func(k Fault) bool { return k.Message == f.Message }) {
			faults = append(faults, f)
		}
	}
	return faults.Err(next.File)
}

// Removed names the mirrors, templates, registrations, triggers, local rules and first policy that next does not have.
func (c *Config) Removed(next *Config) (names []string) {
	all := func(c *Config) (names []string) {
		for i := range c.Mirrors {
			names = append(names, "mirror "+c.Mirrors[i].Title())
		}
		for i := range c.Templates {
			names = append(names, "template "+c.Templates[i].Title())
		}
		for i := range c.Registrations {
			names = append(names, "registration "+c.Registrations[i].Title())
		}
		for i := range c.Triggers {
			names = append(names, "trigger "+c.Triggers[i].Title())
		}
		for i := range c.LocalRules {
			names = append(names, "local rule "+c.LocalRules[i].Title())
		}
		if c.FirstPolicy != "" {
			names = append(names, "first_policy")
		}
		return names
	}
	left := all(next)
	return slices.DeleteFunc(all(c), func(name string) bool { return slices.Contains(left, name) })
}

// Reloadable names the settings that a running agent can change. Of a section with no others it names only the section.
func Reloadable() (names []string) {
	restart := map[string]bool{"": true} // sections with a setting that needs a restart
	all := new(Config).settings()
	section := func(s setting) string { return s.key[:max(strings.LastIndexByte(s.key, '.'), 0)] }
	for _, s := range all {
		if s.tag.Get("reload") != "true" {
			restart[section(s)] = true
		}
	}
	for _, s := range all {
		name := s.key
		if !restart[section(s)] {
			name = section(s)
		}
		if s.tag.Get("reload") == "true" && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

// Reload takes the settings of another configuration that a running agent can change. It returns the key paths that
// differed and were taken, and those that wait for a restart.
func (c *Config) Reload(from *Config) (applied, waiting []string) {
	given := from.settings()
	// The files of api.tls are read with its listener, so they wait with one that has to open or close.
	tlsWaits := (c.API.TLS.Listen == "") != (from.API.TLS.Listen == "")
	for i, s := range c.settings() {
		next := given[i].value
		empty := s.value.Kind() == reflect.Slice && s.value.Len() == 0 && next.Len() == 0 // nil or not
		switch {
		case empty || reflect.DeepEqual(s.value.Interface(), next.Interface()):
		case s.key == "first_policy" && from.FirstPolicy == "": // only a start without a store reads it; Removed names it
			s.value.Set(next)
		case s.tag.Get("reload") == "true" && !(tlsWaits && strings.HasPrefix(s.key, "api.tls.")):
			applied = append(applied, s.key)
			s.value.Set(next)
		default:
			waiting = append(waiting, s.key)
		}
	}
	return applied, waiting
}
