package registration

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
)

// filled is the path and the text of an entry without placeholders.
type filled struct {
	path, text string
	address    netip.Addr // zero if neither has it
}

// value is what an entry stands for on this host at present.
type value struct {
	entry
	filled          // zero if the entry cannot be filled in
	err       error // why it cannot be written
	ofGroups  bool
	paused    bool
	withdrawn bool // by a pause, a shutdown or `leave`
}

// values returns those of the configuration, and then those of some entries from the services file.
func (r *Registry) values(ofGroups []entry) (all []value) {
	configured, policy := entriesOf(Messages(*r.configured.Load())), r.o.Store.Policy()
	for i, e := range slices.Concat(configured, ofGroups) {
		v := value{entry: e, ofGroups: i >= len(configured), paused: r.state.isPaused(e)}
		v.withdrawn = v.paused || r.left || (r.stopping && e.TTL > 0)
		v.filled, v.err = e.fill(policy.Alias(r.o.Self))
		clashes := func(other value) bool { return other.Name == e.Name || (v.path != "" && other.path == v.path) }
		switch {
		case slices.ContainsFunc(all, clashes):
			v.path, v.err = "", errClash
		case v.err == nil && !policy.MayWritePath(r.o.Self, v.path):
			v.err = errNoRule
		}
		all = append(all, v)
	}
	return all
}

// fill returns the path and the text for the host with this name.
func (e entry) fill(name string) (filled, error) {
	if !selfpath.IsName(name) {
		return filled{}, errNoName
	}
	address, err := addressFor(e.Network, e.Path, e.Text)
	if err != nil {
		return filled{}, fault{alarmcode.CauseNoAddress, err.Error()}
	}
	expand := func(text string) string { return selfpath.Expand(spec.Unescaped(fillAddress(text, address)), name) }
	f := filled{expand(e.Path), expand(e.Text), address}
	if err := record.CheckPath(f.path); err != nil {
		return filled{}, fmt.Errorf("path: %w", err)
	}
	return f, nil
}

// claims reports whether the value that the named entry has written at a path has to stay for this one, whose last beat is b. It does
// while the entry cannot be filled in: a host may lack its address for a moment after a boot. A heartbeat also keeps its last path until
// it has written a new one.
func (v value) claims(path, name string, b beat) bool {
	if v.withdrawn || b.otherRole {
		return false
	}
	unknown := v.path == "" && !errors.Is(v.err, errClash)
	return v.path == path || b.last.path == path || (unknown && v.Name == name)
}

func (v value) message() *apiv1.Registration {
	m := &apiv1.Registration{Name: v.Name, Path: cmp.Or(v.path, v.Path), Paused: v.withdrawn}
	if v.err != nil && !v.withdrawn {
		m.Error = v.err.Error()
	}
	return m
}
