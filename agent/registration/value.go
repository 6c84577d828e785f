package registration

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
)

var (
	errNoName = errors.New("the policy has no name for this host yet")
	errClash  = errors.New("an earlier entry of this host has the same name or path")
)

// value is what an entry stands for on this host at present.
type value struct {
	entry
	path, text string // empty if they cannot be filled in
	err        error  // why it cannot be written
	ofGroups   bool
	paused     bool
	withdrawn  bool // by a pause, a shutdown or `leave`
}

// values returns those of the configuration, and then those of some entries from the services file.
func (r *Registry) values(ofGroups []entry) (all []value) {
	configured, policy := entriesOf(Messages(*r.configured.Load())), r.o.Store.Policy()
	for i, e := range slices.Concat(configured, ofGroups) {
		v := value{entry: e, ofGroups: i >= len(configured), paused: r.state.isPaused(e)}
		v.withdrawn = v.paused || r.left || (r.stopping && e.TTL > 0)
		v.path, v.text, v.err = e.fill(policy.Alias(r.o.Self))
		clashes := func(other value) bool { return other.Name == e.Name || (v.path != "" && other.path == v.path) }
		switch {
		case slices.ContainsFunc(all, clashes):
			v.path, v.err = "", errClash
		case v.err == nil && !policy.MayWritePath(r.o.Self, v.path):
			v.err = errors.New("the policy has no rule that lets this host write its path: add one with `syncagent acl edit`")
		}
		all = append(all, v)
	}
	return all
}

// fill returns the path and the text for the host with this name.
func (e entry) fill(name string) (path, text string, err error) {
	if !selfpath.IsName(name) {
		return "", "", errNoName
	}
	filled, err := withAddress(e.Network, e.Path, e.Text)
	if err != nil {
		return "", "", err
	}
	path, text = selfpath.Expand(spec.Unescaped(filled[0]), name), selfpath.Expand(spec.Unescaped(filled[1]), name)
	if err := record.CheckPath(path); err != nil {
		return "", "", fmt.Errorf("path: %w", err)
	}
	return path, text, nil
}

// claims reports whether the value that the named entry has written at a path has to stay for this one. It does while the entry cannot be
// filled in: a host may lack its address for a moment after a boot.
func (v value) claims(path, name string) bool {
	unknown := v.path == "" && !errors.Is(v.err, errClash)
	return !v.withdrawn && (v.path == path || (unknown && v.Name == name))
}

func (v value) message() *apiv1.Registration {
	m := &apiv1.Registration{Name: v.Name, Path: cmp.Or(v.path, v.Path), Paused: v.withdrawn}
	if v.err != nil && !v.withdrawn {
		m.Error = v.err.Error()
	}
	return m
}
