package registration

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/internal/sys/statefile"
	"syncagent/sync/spec"
)

// entry is a registration without its probe, which may hold a secret.
type entry struct {
	Name    string        `json:"name"`
	Path    string        `json:"path"`
	Text    string        `json:"text"`
	Network string        `json:"network,omitempty"`
	TTL     time.Duration `json:"ttl,omitempty"`

	SelectsRole bool `json:"probe_selects_role,omitempty"`
}

// Messages returns entries as Registry.Declare takes them.
func Messages(entries []spec.Registration) (all []*apiv1.RegistrationEntry) {
	for _, e := range entries {
		all = append(all, &apiv1.RegistrationEntry{
			Name: e.Title(), Path: e.Path, Text: e.Text, Network: e.Network, TtlMs: time.Duration(e.TTL).Milliseconds(),
			ProbeSelectsRole: e.ProbeSelectsRole,
		})
	}
	return all
}

func entriesOf(messages []*apiv1.RegistrationEntry) (all []entry) {
	for _, m := range messages {
		all = append(all, entry{
			Name: m.GetName(), Path: m.GetPath(), Text: m.GetText(), Network: m.GetNetwork(), TTL: time.Duration(m.GetTtlMs()) * time.Millisecond,
			SelectsRole: m.GetProbeSelectsRole(),
		})
	}
	return all
}

func (e entry) check() error {
	full := spec.Registration{Name: e.Name, Path: e.Path, Text: e.Text, Network: e.Network, TTL: spec.Duration(e.TTL)}
	if faults := spec.Check(&full, spec.Context{}); len(faults) > 0 {
		return fmt.Errorf("registration %s: %s: %s", e.Name, faults[0].Key, faults[0].Message)
	}
	return nil
}

// continues reports whether two entries are versions of one, so that a pause outlasts an edit.
func (e entry) continues(other entry) bool { return e.Name == other.Name || e.Path == other.Path }

// state is what a Registry knows after a restart. A renewal does not change it.
type state struct {
	OfGroups []entry           `json:"of_groups,omitempty"` // as the follower has last declared them
	Paused   []entry           `json:"paused,omitempty"`
	Written  map[string]string `json:"written,omitempty"` // the name of the entry, by each path that may have a value; noted before the write

	NeverWritten []string   `json:"never_written,omitempty"` // names among OfGroups
	Deletes      []deletion `json:"deletes,omitempty"`       // of the entries that are withdrawn, so that a repeated `pause --wait` still waits

	file statefile.File[state]
}

// deletion is the delete of a value that the named entry had written.
type deletion struct {
	Name    string `json:"name"`
	Path    string `json:"path"`
	Version string `json:"version"`
}

// openState returns an empty state with an error.
func openState(name string) (*state, error) {
	file := statefile.At[state](name)
	s, err := file.Load()
	if err != nil {
		s = state{}
	}
	if s.Written == nil {
		s.Written = map[string]string{}
	}
	s.file = file
	return &s, err
}

// save writes the state if it has changed.
func (s *state) save() error { return s.file.Save(*s) }

func (s *state) isPaused(e entry) bool { return slices.ContainsFunc(s.Paused, e.continues) }

// declare replaces the entries from the services file.
func (s *state) declare(entries []entry) {
	var never []string
	for _, e := range entries {
		written := func(old entry) bool { return old.continues(e) && !slices.Contains(s.NeverWritten, old.Name) }
		if !slices.ContainsFunc(s.OfGroups, written) {
			never = append(never, e.Name)
		}
	}
	s.OfGroups, s.NeverWritten = entries, never
}

func (s *state) everWritten() map[string]bool {
	all := map[string]bool{}
	for _, e := range s.OfGroups {
		all[e.Name] = !slices.Contains(s.NeverWritten, e.Name)
	}
	return all
}

// noteStored records that the store has, or has had, a value of the named entry.
func (s *state) noteStored(name string) {
	s.NeverWritten = slices.DeleteFunc(s.NeverWritten, func(other string) bool { return other == name })
}

// keepDeletes adds the deletes of paused registrations to their status, and forgets all others.
func (s *state) keepDeletes(status []*apiv1.Registration) {
	var kept []deletion
	for _, d := range s.Deletes {
		i := slices.IndexFunc(status, func(m *apiv1.Registration) bool { return m.GetPaused() && m.GetName() == d.Name })
		if i < 0 {
			continue
		}
		if status[i].Deletes == nil {
			status[i].Deletes = map[string]string{}
		}
		status[i].Deletes[d.Path] = d.Version
		kept = append(kept, d)
	}
	s.Deletes = kept
}

// note records on the disk that an entry is about to write a path.
func (s *state) note(path, name string) error {
	if s.Written[path] == name {
		return nil
	}
	s.Written[path] = name
	err := s.save()
	if err != nil {
		delete(s.Written, path) // so the next write tries again
	}
	return err
}

// reclaim records that some paths may have a value again, and forgets their deletes.
func (s *state) reclaim(paths []string) {
	for _, path := range paths {
		name := path
		if i := slices.IndexFunc(s.Deletes, func(d deletion) bool { return d.Path == path }); i >= 0 {
			name = s.Deletes[i].Name
		}
		s.Written[path] = cmp.Or(s.Written[path], name)
	}
	s.Deletes = slices.DeleteFunc(s.Deletes, func(d deletion) bool { return slices.Contains(paths, d.Path) })
}
