package rollout

import (
	"fmt"
	"slices"

	"syncagent/sync/wave"
)

// The success of a balancer proves nothing for the web servers. So a numbered first step gets a canary for each set of hosts (sets.go),
// and does not end before a host of each set has passed.
//
// A set can also turn up later: its hosts were off or failing, or its only canary was of an earlier release, which does not say what it
// has run. A later numbered step that would reach two of its hosts then waits for a round with a canary. Named steps only get a warning.
//
// This file does no I/O.

// maxCanaries is how many canaries of one set are recorded.
const maxCanaries = 8

// coverage is stored with Reached, so that another driver knows it although a canary has died, or its template has changed with the
// rollout. Earlier releases ignore it.
type coverage struct {
	// Canaries has lists of hosts. The present step ends only when one of each list has passed.
	Canaries [][]string `json:"canaries,omitempty"`
	// Covered are hosts that have not been reached, and whose sets all have a canary.
	Covered []string `json:"covered,omitempty"`
}

// move is what a driver does next.
type move struct {
	more  []Host   // that it reaches
	early bool     // they are canaries that go before the step
	notes []string // why it has them
	coverage
}

// needsSets reports whether the next step may give a file to hosts for which nobody has tried it.
func (s *Status) needsSets(more []Host) bool {
	return len(s.Steps) > 1 && slices.ContainsFunc(more, func(h Host) bool { return !slices.Contains(s.coverage.Covered, h.ID) })
}

// openSets returns the sets that have no canary yet, without the hosts that have been reached.
func (s *Status) openSets(sets []set) (open []set) {
	reached := func(h Host) bool { return slices.Contains(s.Hosts, h.ID) }
	passed := func(h Host) bool { return reached(h) && h.Done }
	uncovered := func(h Host) bool { return !reached(h) && !slices.Contains(s.coverage.Covered, h.ID) }
	left := func(hosts []Host) []Host { return slices.DeleteFunc(slices.Clone(hosts), reached) }
	for _, one := range sets {
		if !slices.ContainsFunc(one.provers, passed) && slices.ContainsFunc(one.members, uncovered) {
			open = append(open, set{path: one.path, members: left(one.members), provers: left(one.provers), presumed: left(one.presumed)})
		}
	}
	return open
}

// withCanaries returns the next move, given the hosts that the next step adds by itself.
func (s *Status) withCanaries(hosts, more []Host, open []set) move {
	m := move{more: more}
	var lacking []set
	for _, one := range open {
		switch {
		case !isNumbered(s.Steps[0]) || !isNumbered(s.Steps[s.Begun]):
		case s.Begun == 0 && len(one.canariesIn(more)) == 0, s.Begun > 0 && len(among(one.members, more)) > 1:
			lacking = append(lacking, one)
		}
	}
	added := fewest(lacking)
	for _, h := range added {
		one := lacking[slices.IndexFunc(lacking, func(one set) bool { return slices.Contains(one.provers, h) })]
		m.notes = append(m.notes, fmt.Sprintf("%s goes first too, because no other canary is known to test %s as these hosts do: %s", h.Name, one.path, someNames(one.members)))
	}
	if s.Begun > 0 && len(added) > 0 {
		m.more, m.early = added, true
	} else {
		m.more = slices.Concat(more, added)
	}
	if m.early || s.Begun+1 < len(s.Steps) { // the last step opens nothing
		m.coverage = s.coverageAfter(hosts, m.more, open)
	}
	return m
}

// canariesIn returns the hosts of a step whose success counts for the set, or else those whose success may count.
func (one set) canariesIn(step []Host) []Host {
	if provers := among(one.provers, step); len(provers) > 0 {
		return provers
	}
	return among(one.presumed, step)
}

// coverageAfter returns the coverage once more hosts have been reached.
func (s *Status) coverageAfter(hosts, more []Host, open []set) (c coverage) {
	covered := map[string]bool{}
	for _, h := range hosts {
		covered[h.ID] = !slices.Contains(s.Hosts, h.ID) && (h.Able || slices.Contains(s.coverage.Covered, h.ID))
	}
	for _, h := range more {
		covered[h.ID] = false
	}
	for _, one := range open {
		canaries := idsOf(one.canariesIn(more))
		canaries = canaries[:min(len(canaries), maxCanaries)]
		if len(canaries) > 0 && !slices.ContainsFunc(c.Canaries, func(other []string) bool { return slices.Equal(other, canaries) }) {
			c.Canaries = append(c.Canaries, canaries)
		}
		if len(among(one.provers, more)) > 0 {
			continue
		}
		for _, h := range one.members {
			covered[h.ID] = false
		}
	}
	c.Covered = slices.DeleteFunc(idsOf(hosts), func(id string) bool { return !covered[id] })
	return c
}

// warnings returns one for each set to which the remaining steps give a file untested. A step that names some of its hosts and leaves
// others out has chosen them as canaries.
func (s *Status) warnings(hosts []Host, open []set) (warnings []string) {
	if isNumbered(s.Steps[0]) {
		return nil
	}
	reached := slices.Clone(s.Hosts)
	for i := s.Begun; i < len(s.Steps); i++ {
		more, _ := choose(s.Steps[i], hosts, reached) // the step reports that when it is taken
		var left []set
		for _, one := range open {
			hit := among(one.members, more)
			chosen := !isNumbered(s.Steps[i]) && len(hit) < len(one.members)
			switch {
			case len(hit) > 1 && !chosen:
				warnings = append(warnings, fmt.Sprintf("step %d (%s) gives %s untested to %s; name one of them in an earlier step", i+1, s.Steps[i], one.path, someNames(hit)))
			case len(one.canariesIn(more)) == 0:
				left = append(left, one)
			}
		}
		open, reached = left, append(reached, idsOf(more)...)
	}
	return warnings
}

// silentCanary returns a host that the step still waits for, because no other canary of its set has passed; empty: none.
func (c coverage) silentCanary(hosts []Host) string {
	for _, ids := range c.Canaries {
		canaries := slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return !slices.Contains(ids, h.ID) })
		switch {
		case len(canaries) == 0:
			return "a host that is no longer a member"
		case !slices.ContainsFunc(canaries, func(h Host) bool { return h.Done }):
			return canaries[0].Name
		}
	}
	return ""
}

// isNumbered reports whether a step counts hosts, and names none.
func isNumbered(step string) bool {
	_, counts, _ := wave.Size(step, 1) // choose reports the error
	return counts
}
