package mirrors

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/kv"
	"syncagent/sync/mirror"
)

// A name may fit several mirrors: the agent and its services choose theirs independently. A command then goes to the one that has
// something for it to do. If several have, it goes to none, since it might force a change that its user has never seen.

// namesake is a mirror that a name fits.
type namesake struct {
	controlled        // nil: it is a service that does not run
	dir        string // or its one file
	halted     bool
}

// namesakes returns the mirrors that a name fits, those of the agent first. With stopped, services that do not run count, too.
func (s *Set) namesakes(name string, stopped bool) ([]namesake, error) {
	services, others := s.services.namesakes(name, stopped)
	var all []namesake
	for _, one := range s.current().list {
		status := one.Status()
		// The directory of a service that has moved into the agent still names that service.
		byDir := status.Dir == name && !slices.ContainsFunc(services, func(n namesake) bool { return n.dir == name })
		if one.title == name || byDir {
			all = append(all, namesake{one, status.Dir, status.State == mirror.StateHalted})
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
func (s *services) namesakes(name string, stopped bool) (all []namesake, names []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if one, _ := s.find(name, false); one != nil && stopped {
		return []namesake{one.namesake()}, nil
	}
	one, names := s.find(name, true)
	if one != nil {
		return []namesake{one.namesake()}, nil
	}
	for _, one := range s.list { // these are shown by another name, because this one is not theirs alone
		if slices.Contains(one.names(), name) && (stopped || one.gone.IsZero()) {
			all = append(all, one.namesake())
		}
	}
	slices.SortFunc(all, func(a, b namesake) int { return strings.Compare(a.dir, b.dir) })
	return all, names
}

func (one *service) namesake() namesake {
	if !one.gone.IsZero() {
		return namesake{dir: one.Dir}
	}
	return namesake{runningService{one.slot, one.state, one.Mode, one.Uses}, one.Dir, one.word() == mirror.StateHalted}
}

// choose returns the only one of some namesakes that a command concerns, or the first if it concerns none.
func choose(name string, all []namesake, concerns func(namesake) (bool, error)) (namesake, error) {
	if len(all) == 1 {
		return all[0], nil
	}
	chosen := all[0]
	var dirs []string
	for _, one := range all {
		concerned, err := concerns(one)
		if err != nil {
			return namesake{}, api.Errorf(kv.CodeOf(err), "%q fits several mirrors, and the mirror of %s cannot be asked: %w", name, one.dir, err).
				WithHint("name the one that you mean by its directory")
		}
		if concerned {
			chosen, dirs = one, append(dirs, one.dir)
		}
	}
	if len(dirs) > 1 {
		return namesake{}, api.Errorf(api.CodePrecondition, "%q fits %d mirrors that wait for this command, so nothing was done", name, len(dirs)).
			WithHint("name the one that you mean by its directory: %s", strings.Join(dirs, " or "))
	}
	return chosen, nil
}
