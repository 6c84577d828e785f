package rollout

import (
	"cmp"
	"fmt"
	"slices"

	"syncagent/internal/progress"
	"syncagent/sync/wave"
)

// The success of a balancer proves nothing for the web servers. So no step after the first reaches two hosts of a
// set (sets.go) before one host has run the change for that set. Such canaries go before their step, one at a time, so that a change which
// is bad for all stops at one host. For the same reason, a step that has one host of each of two roles waits for a canary if no host has
// passed their file. The first step stays as it was typed.
//
// A move counts its hosts as canaries by their settings, since the rollout may change their templates. The next move takes that back
// where a text has stayed the same.
//
// This file does no I/O.

// maxCanaries is how many canaries of one set are recorded.
const maxCanaries = 8

// coverage is stored with Reached, so that another driver knows it although a canary has died, or its template has changed with the
// rollout.
type coverage struct {
	// Canaries has lists of hosts. The present step ends only when one of each list has passed.
	Canaries [][]string `json:"canaries,omitempty"`
	// Covered are hosts that have not been reached, and whose sets all have a canary.
	Covered []string `json:"covered,omitempty"`
}

// move is what a driver does next.
type move struct {
	more  []Host // that it reaches
	tries []set  // the open sets for which its only host goes before the step; empty: it is the step
	coverage
}

func (m move) early() bool { return len(m.tries) > 0 }

// proven returns Covered without the hosts whose templates read a path with which the canaries of a set have run nothing.
func (c coverage) proven(hosts []Host, all users) []string {
	passed := map[string]bool{}
	for _, h := range hosts {
		passed[h.ID] = h.Done && (all[h.ID] == nil || all[h.ID].why == "")
	}
	doubted := map[string]bool{} // by path
	inDoubt := func(u use) bool {
		if !u.role.Tests.Has(progress.TestTemplate) {
			return false
		}
		if _, judged := doubted[u.path]; !judged {
			ran := func(id string) bool { return passed[id] && !all[id].keepsText(u.path) }
			doubted[u.path] = slices.ContainsFunc(c.Canaries, func(ids []string) bool { return !slices.ContainsFunc(ids, ran) })
		}
		return doubted[u.path]
	}
	anyKept := slices.ContainsFunc(slices.Concat(c.Canaries...), func(id string) bool {
		return all[id] != nil && slices.ContainsFunc(all[id].uses, func(u use) bool { return u.sameText })
	})
	return slices.DeleteFunc(slices.Clone(c.Covered), func(id string) bool {
		u := cmp.Or(all[id], &user{})
		return (anyKept && u.why != "") || slices.ContainsFunc(u.uses, inDoubt) // a host that does not answer may read any path
	})
}

// needsSets reports whether the next step may give a file to hosts for which nobody has tried it.
func (s *Status) needsSets(more []Host) bool {
	return len(s.Steps) > 1 && slices.ContainsFunc(more, func(h Host) bool { return !slices.Contains(s.coverage.Covered, h.ID) })
}

// openSets returns the sets that have no canary yet, without the hosts that have been reached.
func (s *Status) openSets(sets []set) (open []set) {
	reached, covered := map[string]bool{}, map[string]bool{}
	for _, id := range s.Hosts {
		reached[id] = true
	}
	for _, id := range s.coverage.Covered {
		covered[id] = true
	}
	passed := func(h Host) bool { return reached[h.ID] && h.Done }
	settled := func(h Host) bool { return reached[h.ID] || covered[h.ID] }
	left := func(hosts []Host) []Host {
		return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return reached[h.ID] })
	}
	for _, one := range sets {
		if one.mixed { // a canary with a new template, and the last host of its set, only seem to be like no other
			one.members = slices.DeleteFunc(slices.Clone(one.members), settled)
			one.provers = slices.DeleteFunc(slices.Clone(one.provers), settled)
		}
		needed := slices.ContainsFunc(one.members, func(h Host) bool { return !settled(h) })
		if needed && !slices.ContainsFunc(one.provers, passed) {
			one.members, one.provers, one.presumed = left(one.members), left(one.provers), left(one.presumed)
			if slices.ContainsFunc(one.sharers, passed) {
				one.sharers = nil
			}
			open = append(open, one)
		}
	}
	return open
}

// withoutCanaries returns the move of a step whose hosts are all covered.
func (s *Status) withoutCanaries(more []Host) move {
	reached := idsOf(more)
	covered := slices.DeleteFunc(slices.Clone(s.coverage.Covered), func(id string) bool { return slices.Contains(reached, id) })
	return move{more: more, Covered: covered}
}

// withCanaries returns the next move, given the hosts that the next step adds by itself.
func (s *Status) withCanaries(hosts, more []Host, open []set) move {
	m := move{more: more}
	lacking := slices.DeleteFunc(slices.Clone(open), func(one set) bool { return !one.needsCanaryBefore(more) })
	if s.Begun > 0 && len(lacking) > 0 {
		canary := bestCanary(more, lacking)
		m.more = []Host{canary}
		m.tries = slices.DeleteFunc(slices.Clone(open), func(one set) bool { return !slices.Contains(one.provers, canary) })
	}
	if m.early() || s.Begun+1 < len(s.Steps) { // the last step opens nothing
		m.coverage = s.coverageAfter(hosts, m.more, open)
	}
	return m
}

// needsCanaryBefore reports whether a step has two hosts of an open set, or has one and also gives its untested file to another role.
func (one set) needsCanaryBefore(step []Host) bool {
	members := len(among(one.members, step))
	return members > 1 || (members == 1 && len(among(one.sharers, step)) > 1)
}

// bestCanary returns the first host of a step among those that can prove the most sets.
func bestCanary(step []Host, sets []set) Host {
	serves := map[string]int{}
	for _, one := range sets {
		for _, h := range one.provers {
			serves[h.ID]++
		}
	}
	return slices.MaxFunc(step, func(a, b Host) int { return cmp.Compare(serves[a.ID], serves[b.ID]) })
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

// warnings returns one for each set that the first step names as a whole, and so leaves without a canary.
func (s *Status) warnings(hosts []Host, open []set) (warnings []string) {
	if s.Begun > 0 || isNumbered(s.Steps[0]) {
		return nil
	}
	first, _ := choose(s.Steps[0], hosts, nil) // the step reports that when it is taken
	var warned [][]Host
	for _, one := range open {
		hit := among(one.members, first)
		repeats := slices.ContainsFunc(warned, func(other []Host) bool { return slices.Equal(other, hit) }) // with another file
		if len(hit) > 1 && len(hit) == len(one.members) && !repeats {
			warned = append(warned, hit)
			warnings = append(warnings, fmt.Sprintf("step 1 (%s) gives %s untested to %s; name one of them in an earlier step", s.Steps[0], one.path, someNames(hit)))
		}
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
