package rollout

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/progress"
)

// This file finds the sets of hosts that need a canary, and the fewest hosts that serve them all. It does no I/O.

// maxSearch bounds the work of fewest, in comparisons of a host with a set.
const maxSearch = 5_000_000

// A set is two or more hosts that use the same changed file in the same role. Its lists are in the order of the steps.
type set struct {
	path     string
	members  []Host
	provers  []Host // whose success counts for the members, which are among them
	presumed []Host // use the file under an earlier release, so their success may count
}

// hostRoles is a host with the roles in which it uses one file.
type hostRoles struct {
	Host
	roles []progress.Role
}

// setsOf returns the sets among the hosts that can take part. Of those that differ only in their file, it returns the first.
func setsOf(hosts []Host, all users) (sets []set) {
	byPath := map[string][]hostRoles{}
	for _, h := range slices.SortedFunc(slices.Values(hosts), inOrder) {
		if !h.Able || all[h.ID] == nil {
			continue
		}
		roles := map[string][]progress.Role{}
		for _, u := range all[h.ID].uses {
			if u.stepped && !u.role.Idle() {
				roles[u.path] = append(roles[u.path], u.role)
			}
		}
		for path, own := range roles {
			byPath[path] = append(byPath[path], hostRoles{h, own})
		}
	}
	seen := map[string]bool{}
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		for _, s := range setsAt(path, byPath[path]) {
			if name := fmt.Sprint(idsOf(s.members), idsOf(s.provers), idsOf(s.presumed)); !seen[name] {
				seen[name] = true
				sets = append(sets, s)
			}
		}
	}
	return sets
}

// setsAt returns the sets of one file. A host whose role is not known is in one set with all others, since it may be like any of them.
func setsAt(path string, hosts []hostRoles) (sets []set) {
	with := func(matches func(progress.Role) bool) (some []Host) {
		for _, h := range hosts {
			if slices.ContainsFunc(h.roles, matches) {
				some = append(some, h.Host)
			}
		}
		return some
	}
	var roles []progress.Role
	for _, h := range hosts {
		for _, role := range h.roles {
			if !slices.Contains(roles, role) {
				roles = append(roles, role)
			}
		}
	}
	for _, role := range roles {
		s := set{path: path, provers: with(func(r progress.Role) bool { return r.CountsFor(role) })}
		s.members = s.provers
		if role.Known() {
			s.members = with(func(r progress.Role) bool { return r == role })
			s.presumed = with(func(r progress.Role) bool { return !r.Known() })
		}
		if len(s.members) > 1 {
			sets = append(sets, s)
		}
	}
	return sets
}

// fewest returns as few hosts as possible among which each set has a prover. Among equal choices the order of the steps decides. If
// roles overlap in so many ways that the search gets too long, it returns the best choice so far.
func fewest(sets []set) []Host {
	s := search{serves: map[string][]bool{}}
	var open []int
	for i := range sets {
		open = append(open, i)
		for _, h := range sets[i].provers {
			if s.serves[h.ID] == nil {
				s.serves[h.ID] = make([]bool, len(sets))
			}
			s.serves[h.ID][i] = true
		}
	}
	s.extend(sets, open, nil)
	slices.SortFunc(s.best, inOrder)
	return s.best
}

// search is the state of fewest.
type search struct {
	serves map[string][]bool // by host and set: it is a prover
	best   []Host            // nil: none yet
	work   int
}

// extend tries to complete a choice. It branches on the open set with the fewest provers, and tries those first that leave the least.
func (s *search) extend(sets []set, open []int, chosen []Host) {
	if len(open) == 0 {
		s.best = slices.Clone(chosen)
		return
	}
	type option struct {
		host Host
		left []int
	}
	var options []option
	narrowest := slices.MinFunc(open, func(a, b int) int { return cmp.Compare(len(sets[a].provers), len(sets[b].provers)) })
	for _, h := range sets[narrowest].provers {
		s.work += len(open)
		left := slices.DeleteFunc(slices.Clone(open), func(i int) bool { return s.serves[h.ID][i] })
		if !slices.ContainsFunc(options, func(o option) bool { return slices.Equal(o.left, left) }) {
			options = append(options, option{h, left})
		}
	}
	slices.SortStableFunc(options, func(a, b option) int { return cmp.Compare(len(a.left), len(b.left)) })
	for _, o := range options {
		if s.best != nil && (len(chosen)+1 >= len(s.best) || s.work > maxSearch) {
			return
		}
		if s.best == nil || len(o.left) == 0 || len(chosen)+2 < len(s.best) {
			s.extend(sets, o.left, append(chosen, o.host))
		}
	}
}

func idsOf(hosts []Host) (ids []string) {
	for _, h := range hosts {
		ids = append(ids, h.ID)
	}
	return ids
}

// among returns the hosts of a list that are also in another one.
func among(hosts, others []Host) []Host {
	in := make(map[string]bool, len(others))
	for _, h := range others {
		in[h.ID] = true
	}
	return slices.DeleteFunc(slices.Clone(hosts), func(h Host) bool { return !in[h.ID] })
}

// someNames returns the names of the first hosts for a message.
func someNames(hosts []Host) string {
	const most = 5
	var names []string
	for _, h := range hosts[:min(len(hosts), most)] {
		names = append(names, h.Name)
	}
	if len(hosts) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names, ", "), len(hosts)-most)
	}
	return strings.Join(names, ", ")
}
