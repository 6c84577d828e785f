package aclcmd

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/acl"
	"syncagent/agent/policy"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
)

// This file names the readers that the list of `acl can read` leaves out, because scripts take that list for those who may read it all.

// reaches reports whether a rule for a prefix applies to a path. The rules for everything do not reach what is reserved.
func reaches(prefix, path string) bool {
	return record.Covers(prefix, path) && (prefix != "/" || !record.Reserved(path))
}

// readersOfParts describes each rule that lets somebody read only a part of a prefix. The policy must have been asked about that prefix.
func readersOfParts(now *cli.Policy, prefix string) (lines []string) {
	namesOf := namesThatMayNotRead(now, prefix)
	for _, r := range now.File.Rules {
		if r.Op&acl.Read == 0 || (!selfpath.In(r.Path) && !reaches(prefix, r.Path)) {
			continue
		}
		names := slices.DeleteFunc(slices.Clone(namesOf[r.Subject]), func(name string) bool {
			return !reaches(prefix, selfpath.Expand(r.Path, name))
		})
		if len(names) > 0 {
			lines = append(lines, fmt.Sprintf("%s may read a part: %s (line %d)", strings.Join(names, ", "), r.Path, r.Line))
		}
	}
	return lines
}

// namesThatMayNotRead returns, for each subject of a rule, its names that can have rights and may not read the whole prefix, ascending.
func namesThatMayNotRead(now *cli.Policy, prefix string) map[string][]string {
	namesOf := map[string][]string{}
	for _, id := range now.All.Identities {
		if now.Live(id.Key) && !now.May(id.Key, acl.Read, prefix) {
			namesOf[id.Alias] = []string{id.Alias}
			namesOf["*"] = append(namesOf["*"], id.Alias)
		}
	}
	for _, g := range now.All.Groups {
		for _, name := range g.Members {
			namesOf[g.Name] = append(namesOf[g.Name], namesOf[name]...)
		}
	}
	for _, r := range now.File.Rules {
		if acl.IsSubject(r.Subject) {
			namesOf[r.Subject] = []string{r.Subject}
		}
	}
	for _, r := range now.File.Rules {
		if acl.IsSubject(r.Subject) && r.Op&acl.Read != 0 && reaches(r.Path, prefix) {
			delete(namesOf, r.Subject)
		}
	}
	for subject, names := range namesOf {
		slices.Sort(names)
		namesOf[subject] = slices.Compact(names)
	}
	return namesOf
}

// invitedReaders describes the open invitations whose new hosts could read a prefix, or a part of it.
func invitedReaders(now *cli.Policy, prefix string) (lines []string) {
	for _, i := range policy.OpenInvitations(now.All) {
		rules := slices.DeleteFunc(slices.Clone(now.File.Rules), func(r acl.Rule) bool {
			return r.Op&acl.Read == 0 || (r.Subject != i.Group && r.Subject != "*")
		})
		what := prefix
		switch {
		case slices.ContainsFunc(rules, func(r acl.Rule) bool { return reaches(r.Path, prefix) }):
		case slices.ContainsFunc(rules, func(r acl.Rule) bool { return reaches(prefix, r.Path) }):
			what = "a part of " + prefix
		default:
			continue
		}
		lines = append(lines, fmt.Sprintf("anyone who has the invitation %s can join %s until %s, and read %s",
			i.Name, i.Group, i.Until.Format(time.DateOnly), what))
	}
	return lines
}
