//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// Self stands for the name of each host in prefixes, sources and destinations, as it does in the policy.
const Self = selfpath.Word

// Definition is one service of a group.
type Definition struct {
	unit.Service
	Entry spec.Entry // has the same paths as Service, and no name; nobody changes it. It is nil if only Service is known

	group string
}

// newDefinition returns the service of a group that runs an entry, which it keeps.
func newDefinition(group, name string, e spec.Entry) Definition {
	switch e := e.(type) {
	case *spec.Mirror:
		e.Name = ""
		e.SetTarget(filepath.Clean(e.Target()))
		e.Prefix, _ = record.CleanPrefix(e.Prefix) // the check of the entry has the error
	case *spec.Template:
		e.Name, e.Destination = "", filepath.Clean(e.Destination)
	}
	d := Definition{Service: unit.Of(name, e), Entry: e, group: group}
	d.OfGroup = true
	return d
}

// AsMirror returns the settings of a mirror, or those that a template has in common with mirrors.
func (d *Definition) AsMirror() *spec.Mirror {
	switch e := d.Entry.(type) {
	case *spec.Mirror:
		return e
	case *spec.Template:
		return e.AsMirror(d.To)
	}
	return new(spec.NewMirror())
}

// template returns the settings of a template; those of a mirror are empty.
func (d *Definition) template() *spec.Template {
	t, _ := d.Entry.(*spec.Template)
	return cmp.Or(t, &spec.Template{})
}

// Prefix returns the part of the store that the service reads.
func (d *Definition) Prefix() string {
	if d.Kind == unit.Render {
		return cmp.Or(d.template().Prefix, "/")
	}
	return d.From
}

// Needs returns the paths and prefixes that the service is known to read or write.
func (d *Definition) Needs() []Need {
	if d.Kind == unit.Render {
		return Outline{kind: kindTemplate, from: d.From, use: use{prefix: d.Prefix(), fromStore: d.FromStore()}}.Needs()
	}
	return Outline{kind: kindMirror, from: d.From, use: use{op: opOf(d.AsMirror().Mode)}}.Needs()
}

// settings returns what the service's file has. It gives the service the state of its destination.
func (d *Definition) settings() config.Service {
	return config.Service{Entry: d.Entry, StateDir: string(stateOf(d.To))}
}

// String returns a name such as "mirror certs".
func (d *Definition) String() string {
	if d.Kind == unit.Render {
		return "template " + d.Name
	}
	return "mirror " + d.Name
}

func (d *Definition) equal(other *Definition) bool {
	return d.Service == other.Service && len(d.Diff(other)) == 0
}

// stateOf returns the state directory of a directory or file. It is the same for every service that keeps this destination.
func stateOf(destination string) mirror.StateDir {
	sum := sha256.Sum256([]byte(destination))
	return mirror.StateDir(filepath.Join(destinationsDir(), fmt.Sprintf("%x", sum[:12])))
}

func destinationsDir() string { return filepath.Join(StateDir, "destinations") }

// check looks at what only services require.
func (d *Definition) check() error {
	if err := unit.CheckName("name", d.Name); err != nil {
		return err
	}
	if record.Overlap(d.To, StateDir) {
		return fmt.Errorf("%s overlaps %s, where hosts keep what they have verified", d.To, StateDir)
	}
	return nil
}

// checkUnit refuses a definition whose unit, as this host has it, cannot read new settings or see its files.
func (d *Definition) checkUnit(ctx context.Context) error {
	if !d.Has(d.settings()) {
		if err := d.CheckReadsYAML(ctx); err != nil {
			return err
		}
	}
	if d.Kind == unit.Render && !d.FromStore() {
		if err := d.CheckVisible(ctx, d.From, false); err != nil {
			return err
		}
	}
	return d.CheckVisible(ctx, d.To, true)
}

// FromStore reports whether the definition is a template that is a value of the store.
func (d *Definition) FromStore() bool { return d.template().FromStore }

// Publishes reports whether the definition is a mirror that only writes to the store.
func (d *Definition) Publishes() bool { return d.AsMirror().Mode == spec.Push }

// YieldsFilesTo reports whether the files of a mirror go like deleted values when next, with another prefix, takes its directory. Either
// definition may be nil.
func (d *Definition) YieldsFilesTo(next *Definition) bool {
	pulls := func(d *Definition) bool { return d != nil && d.Kind == unit.Mirror && d.AsMirror().Mode == spec.Pull }
	return pulls(d) && pulls(next) && d.To == next.To
}

// keepsEdits reports whether the service leaves a file as it is when somebody edits it on the host. It is false for nil.
func (d *Definition) keepsEdits() bool {
	if d == nil {
		return false
	}
	mode, drift := mirror.Mode(d.AsMirror().Mode), mirror.Drift(d.AsMirror().Drift)
	return mode == mirror.ModePush || mode == mirror.ModeBoth || drift == mirror.DriftKeep || drift == mirror.DriftReport
}

// HasSelf reports whether the definition differs from host to host.
func (d *Definition) HasSelf() bool { return selfpath.In(d.From, d.To, d.template().Prefix) }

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
	entry := spec.Clone(d.Entry)
	var paths []*string
	switch e := entry.(type) {
	case *spec.Mirror:
		paths = []*string{&e.Prefix, &e.Dir, &e.File}
	case *spec.Template:
		paths = []*string{&e.Source, &e.Destination, &e.Prefix}
	}
	for _, path := range paths {
		*path = selfpath.Expand(*path, name)
	}
	own := newDefinition(d.group, d.Name, entry)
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
	f, err := mirror.NewFilter(d.AsMirror().Include, d.AsMirror().Exclude, d.From, d.To)
	return func(path string) bool { return err != nil || f.Takes(path) } // the service does not start with such a pattern
}
