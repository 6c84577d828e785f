package mirrorset

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/kv"
)

// A name may fit several mirrors: the agent and its services choose theirs independently. A command then goes to the one that has
// something for it to do. If several have, it goes to none, since it might force a change that its user has never seen.

// namesakes returns the mirrors that a name fits, those of the agent first. With stopped, services that do not run count, too.
func (s *Set) namesakes(name string, stopped bool) ([]listed, error) {
	services, others := s.services.namesakes(name, stopped)
	var all []listed
	for _, one := range s.current().listed() {
		o := one.Outline()
		// The directory of a service that has moved into the agent still names that service.
		byDir := o.Dir == name && !slices.ContainsFunc(services, func(other listed) bool { return other.Outline().Dir == name })
		if o.Name == name || byDir {
			all = append(all, one)
		}
	}
	all = append(all, services...)
	if len(all) > 0 {
		return all, nil
	}
	if dir, completed := strings.CutSuffix(name, "/"); completed && dir != "" { // as a shell completes a directory
		return s.namesakes(dir, stopped)
	}
	hint := "it has none at present; a mirror that runs with --once takes no commands"
	if titles := append(s.titles(), others...); len(titles) > 0 {
		hint = "its mirrors are " + strings.Join(titles, ", ")
	}
	return nil, &api.Error{Code: api.CodeNotFound, Message: fmt.Sprintf("no mirror %q on this host", name), Hint: hint}
}

// namesakes returns the services that a name fits, or else the names of all that run.
func (s *services) namesakes(name string, stopped bool) (all []listed, names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one, _ := s.find(name, false); one != nil && stopped {
		return []listed{remote{s, one}}, nil
	}
	one, names := s.find(name, true)
	if one != nil {
		return []listed{remote{s, one}}, nil
	}
	for _, one := range s.inOrder() { // these are shown by another name, because this one is not theirs alone
		if slices.Contains(one.names(), name) && (stopped || one.gone.IsZero()) {
			all = append(all, remote{s, one})
		}
	}
	return all, names
}

// choose returns the only one of some namesakes that a command concerns, or the first if it concerns none.
func choose(name string, all []listed, concerns func(listed) (bool, error)) (listed, error) {
	if len(all) == 1 {
		return all[0], nil
	}
	chosen := all[0]
	var dirs []string
	for _, one := range all {
		concerned, err := concerns(one)
		if err != nil {
			return nil, api.Errorf(kv.CodeOf(err), "%q fits several mirrors, and the mirror of %s cannot be asked: %w", name, one.Outline().Dir, err).
				WithHint("name the one that you mean by its directory")
		}
		if concerned {
			chosen, dirs = one, append(dirs, one.Outline().Dir)
		}
	}
	if len(dirs) > 1 {
		return nil, api.Errorf(api.CodePrecondition, "%q fits %d mirrors that wait for this command, so nothing was done", name, len(dirs)).
			WithHint("name the one that you mean by its directory: %s", strings.Join(dirs, " or "))
	}
	return chosen, nil
}
