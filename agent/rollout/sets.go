package rollout

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"syncagent/internal/progress"
)

// This file finds the sets of hosts that need a canary. It does no I/O.

// A set is two or more hosts that use the same changed file in the same role. Its lists are in the order of the steps.
type set struct {
	path     string
	role     progress.Role // zero: it is not known, or the set is mixed
	mixed    bool          // its members are the hosts that are like no other
	members  []Host
	provers  []Host // whose success counts for the members; a host whose text has stayed the same is none
	presumed []Host // use the file, but have not said how, so their success may count
	sharers  []Host // use the file in any role, and their text has not stayed the same; in an open set, none once one of them has passed
}

// hostUses is a host with its uses of one file.
type hostUses struct {
	Host
	uses []use
}

// setsOf returns the sets among the hosts that can take part.
func setsOf(hosts []Host, all users) (sets []set) {
	byPath := map[string][]hostUses{}
	for _, h := range slices.SortedFunc(slices.Values(hosts), inOrder) {
		if !h.Able || all[h.ID] == nil {
			continue
		}
		uses := map[string][]use{}
		for _, u := range all[h.ID].uses {
			if u.stepped && !u.role.Idle() {
				uses[u.path] = append(uses[u.path], u)
			}
		}
		for path, own := range uses {
			byPath[path] = append(byPath[path], hostUses{h, own})
		}
	}
	for _, path := range slices.Sorted(maps.Keys(byPath)) {
		sets = append(sets, setsAt(path, byPath[path])...)
	}
	return sets
}

// setsAt returns the sets of one file. A host whose role is not known is in one set with all others, since it may be like any of them.
// Hosts that are like no other still share the file, so they form a set together.
func setsAt(path string, hosts []hostUses) (sets []set) {
	unifyRoles(hosts)
	with := func(matches func(use) bool) (some []Host) {
		for _, h := range hosts {
			if slices.ContainsFunc(h.uses, matches) {
				some = append(some, h.Host)
			}
		}
		return some
	}
	var roles, unique []progress.Role
	for _, h := range hosts {
		for _, u := range h.uses {
			if !slices.Contains(roles, u.role) {
				roles = append(roles, u.role)
			}
		}
	}
	sharers := with(func(u use) bool { return !u.sameText })
	for _, role := range roles {
		s := set{path: path, role: role, sharers: sharers, provers: with(func(u use) bool { return u.role.CountsFor(role) && !u.sameText })}
		s.members = with(func(u use) bool { return mayBeEqual(u.role, role) || !role.Known() })
		if role.Known() {
			s.presumed = with(func(u use) bool { return !u.role.Known() })
		}
		if len(s.members) > 1 {
			sets = append(sets, s)
		} else {
			unique = append(unique, role)
		}
	}
	rest := with(func(u use) bool { return slices.Contains(unique, u.role) })
	if len(rest) > 1 {
		sets = append(sets, set{path: path, mixed: true, members: rest, provers: rest, sharers: sharers})
	}
	var kinds []progress.Tests // among those hosts, too, a pass needs the same kinds of tests or more
	for _, role := range unique {
		if slices.Contains(kinds, role.Tests) {
			continue
		}
		kinds = append(kinds, role.Tests)
		members := with(func(u use) bool { return slices.Contains(unique, u.role) && u.role.Tests == role.Tests })
		provers := with(func(u use) bool { return slices.Contains(unique, u.role) && u.role.Tests.Has(role.Tests) })
		if len(members) > 1 && len(provers) < len(rest) {
			sets = append(sets, set{path: path, mixed: true, members: members, provers: provers, sharers: sharers})
		}
	}
	return sets
}

// likeNoOther stands for every definition that only one host has.
var likeNoOther = progress.DefinitionOf(nil, nil)

// unifyRoles makes the roles of the hosts comparable. Those with the same definition get the definition and the template of the first
// one, since theirs may differ in the name of the host. All others get likeNoOther, so only their tests and templates tell them apart.
func unifyRoles(hosts []hostUses) {
	census := progress.Census{}
	for _, h := range hosts {
		var definitions []progress.Definition
		for _, u := range h.uses {
			definitions = append(definitions, u.role.Definition)
		}
		census.Add(definitions...)
	}
	var shared []progress.Role
	for _, h := range hosts {
		for i := range h.uses {
			role := &h.uses[i].role
			first := slices.IndexFunc(shared, func(other progress.Role) bool { return other.Definition.Same(role.Definition) })
			switch {
			case first >= 0:
				role.Definition, role.Template = shared[first].Definition, shared[first].Template
			case census.Shared(role.Definition):
				shared = append(shared, *role)
			case role.Definition.Known():
				role.Definition = likeNoOther
			}
		}
	}
}

// mayBeEqual reports whether two roles are the same as far as their hosts say. A service that has just started has no definition yet.
func mayBeEqual(a, b progress.Role) bool {
	return a.Tests == b.Tests && a.Template == b.Template && !a.Definition.Differs(b.Definition)
}

// keepsTextFor reports whether a canary has run nothing for a set. The rollout may have changed the digest of its template, so only the
// kinds of tests are compared.
func (u *user) keepsTextFor(one set) bool {
	ran := func(own use) bool {
		return own.path == one.path && !own.sameText && !own.role.Idle() && own.role.Tests.Has(one.role.Tests)
	}
	return u.keepsText(one.path) && !slices.ContainsFunc(u.uses, ran)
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
