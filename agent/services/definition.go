//go:build linux && !client

package services

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"

	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/mirror"
)

// Self stands for the name of each host in prefixes, sources and destinations, as it does in the policy.
const Self = selfpath.Word

// stateFlag gives a service the state of its destination. No definition can set it.
const stateFlag = "state-dir"

// shareFlag is the flag of the setting share_output.
const shareFlag = "share-output"

// Definition is one service of a group.
type Definition struct {
	unit.Service
	Flags map[string]string // of its command, by their names; nobody changes them

	group  string
	closed func() string // says why it cannot run on this host; nil unless it comes from a file
}

// String returns a name such as "mirror certs".
func (d *Definition) String() string {
	if d.Kind == unit.Render {
		return "template " + d.Name
	}
	return "mirror " + d.Name
}

func (d *Definition) equal(other *Definition) bool {
	return d.Service == other.Service && maps.Equal(d.settings(), other.settings())
}

// stateOf returns the state directory of a directory or file. It is the same for every service that keeps this destination.
func stateOf(destination string) mirror.StateDir {
	sum := sha256.Sum256([]byte(destination))
	return mirror.StateDir(filepath.Join(destinationsDir(), fmt.Sprintf("%x", sum[:12])))
}

func destinationsDir() string { return filepath.Join(StateDir, "destinations") }

// text returns the content of the unit's file.
func (d *Definition) text() (string, error) {
	flags := map[string]string{stateFlag: string(stateOf(d.To))}
	maps.Copy(flags, d.Flags)
	var variables []unit.Variable
	for _, flag := range slices.Sorted(maps.Keys(flags)) {
		variables = append(variables, unit.Variable{Name: d.VariableOf(flag), Value: flags[flag]})
	}
	return d.Text(variables)
}

// check looks at what only services require.
func (d *Definition) check() error {
	if err := unit.CheckName("name", d.Name); err != nil {
		return err
	}
	if record.Overlap(d.To, StateDir) {
		return fmt.Errorf("%s overlaps %s, where hosts keep what they have verified", d.To, StateDir)
	}
	_, err := d.text()
	return err
}

// checkVisible refuses a definition whose unit cannot see its files on this host.
func (d *Definition) checkVisible(ctx context.Context) error {
	if d.Kind == unit.Render && !d.FromStore() {
		if err := d.CheckVisible(ctx, d.From, false); err != nil {
			return err
		}
	}
	return d.CheckVisible(ctx, d.To, true)
}

// FromStore reports whether the definition is a template that is a value of the store.
func (d *Definition) FromStore() bool { return d.Flags["from-store"] == "true" }

// Publishes reports whether the definition is a mirror that only writes to the store.
func (d *Definition) Publishes() bool { return d.Flags["mode"] == string(mirror.ModePush) }

// YieldsFilesTo reports whether the files of a mirror go like deleted values when next, with another prefix, takes its directory. Either
// definition may be nil.
func (d *Definition) YieldsFilesTo(next *Definition) bool {
	pulls := func(d *Definition) bool { return d != nil && d.Kind == unit.Mirror && unit.Pulls(d.Flags["mode"]) }
	return pulls(d) && pulls(next) && d.To == next.To
}

// keepsEdits reports whether the service leaves a file as it is when somebody edits it on the host. It is false for nil.
func (d *Definition) keepsEdits() bool {
	if d == nil {
		return false
	}
	mode, drift := mirror.Mode(d.Flags["mode"]), mirror.Drift(d.Flags["drift"])
	return mode == mirror.ModePush || mode == mirror.ModeBoth || drift == mirror.DriftKeep || drift == mirror.DriftReport
}

// HasSelf reports whether the definition differs from host to host.
func (d *Definition) HasSelf() bool { return selfpath.In(d.From, d.To, d.Flags["prefix"]) }

// On returns the definition for the host with this name in the policy. The name cannot lead a path anywhere else.
func (d *Definition) On(name string) (Definition, error) {
	switch {
	case !d.HasSelf():
		return *d, nil
	case name == "":
		return *d, fmt.Errorf("%s has %s, and the policy has no name for this host yet", d, Self)
	case !selfpath.IsName(name):
		return *d, errors.New("the name of this host is not one segment of a path")
	}
	own := *d
	own.From = selfpath.Expand(d.From, name)
	own.To = selfpath.Expand(d.To, name)
	own.Flags = maps.Clone(d.Flags)
	if prefix, has := d.Flags["prefix"]; has {
		own.Flags["prefix"] = selfpath.Expand(prefix, name)
	}
	if err := own.check(); err != nil {
		return own, fmt.Errorf("%s: %w", d, err)
	}
	return own, nil
}

// find returns the definition of a unit; nil if there is none.
func find(all []Definition, name string) *Definition {
	return findBy(all, func(d *Definition) bool { return d.Unit() == name })
}

// keeperOf returns the definition that has a destination; nil if there is none.
func keeperOf(all []Definition, destination string) *Definition {
	return findBy(all, func(d *Definition) bool { return d.To == destination })
}

func findBy(all []Definition, matches func(*Definition) bool) *Definition {
	for i := range all {
		if matches(&all[i]) {
			return &all[i]
		}
	}
	return nil
}

// without returns the definitions that are not among the others.
func without(all, others []Definition) []Definition {
	return slices.DeleteFunc(slices.Clone(all), func(d Definition) bool { return findBy(others, d.equal) != nil })
}

// same reports whether two lists have the same definitions.
func same(a, b []Definition) bool { return len(a) == len(b) && len(without(a, b)) == 0 }

// Heir returns the one of some definitions that continues to keep the files of this one, under whatever name; nil if there is none.
func (d *Definition) Heir(among []Definition) *Definition {
	next := keeperOf(among, d.To)
	if next == nil || next.Kind != d.Kind || d.Kind == unit.Mirror && next.From != d.From {
		return nil
	}
	return next
}

// Takes returns the test for whether a mirror has a file for a path, relative to its prefix.
func (d *Definition) Takes() func(path string) bool {
	f, err := mirror.NewFilter(d.list("include"), d.list("exclude"), d.From, d.To)
	return func(path string) bool { return err != nil || f.Takes(path) } // the service does not start with such a pattern
}

// list returns a flag that has several values.
func (d *Definition) list(flag string) (values []string) {
	_ = json.Unmarshal([]byte(d.Flags[flag]), &values) // empty without the flag
	return values
}
