package servicesedit

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/spec"
)

// missingRules returns the lines that the policy lacks so that the hosts of these groups can read the file, and, with forAgent, so that
// this agent can publish it.
// The policy must have the rights at api.ServicesPrefix.
func missingRules(ctx context.Context, env *cli.Env, policy *cli.Policy, groups []string, forAgent bool) (rules []string, err error) {
	for _, group := range groups {
		if !mayRead(policy, group) {
			rules = append(rules, group+" "+api.ServicesPrefix+" read")
		}
	}
	if !forAgent {
		return rules, nil
	}
	status, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil {
		return nil, err
	}
	self, err := record.ParsePublicKey(status.GetPeerId())
	if err != nil {
		return nil, err
	}
	if policy.May(self, acl.Read|acl.Write, api.ServicesPrefix) {
		return rules, nil
	}
	i := slices.IndexFunc(policy.File.Identities, func(id acl.Identity) bool { return id.Key == self })
	if i < 0 {
		return nil, api.Errorf(api.CodeDenied, "this host may not write %s, and the policy has no name for it that a rule could use", api.ServicesPrefix).
			WithHint("run this on a host that the policy names; `syncagent acl admit HOST --group @GROUP` names one")
	}
	return append(rules, policy.File.Identities[i].Alias+" "+api.ServicesPrefix+" rw"), nil
}

// mayRead reports whether the hosts of a group can read the file. A group with rules or an invitation needs the right itself, because
// later hosts may be in no other group. Any other group only labels hosts, which have their rights from elsewhere.
func mayRead(policy *cli.Policy, group string) bool {
	label := !slices.ContainsFunc(policy.File.Invitations(), func(i acl.Invitation) bool { return i.Group == group })
	for _, r := range policy.File.Rules {
		if (r.Subject == group || r.Subject == "*") && r.Op&acl.Read != 0 && record.Covers(r.Path, api.ServicesPrefix) {
			return true
		}
		label = label && r.Subject != group
	}
	return label && !slices.ContainsFunc(services.HostsOf(policy), func(h services.Host) bool {
		return slices.Contains(h.Groups, group) && !policy.May(h.Key, acl.Read, api.ServicesPrefix)
	})
}

// need is a right that the hosts of a service must have.
type need struct {
	path string
	op   acl.Op // Read or Write
}

// needsOf returns the paths and prefixes that a service is known to read or write.
func needsOf(d *services.Definition) []need {
	prefix := d.Prefix()
	switch {
	case d.Kind == unit.Render && !d.FromStore():
		return []need{{cmp.Or(prefix, "/"), acl.Read}}
	case d.Kind == unit.Render && prefix != "/":
		return []need{{prefix, acl.Read}, {d.From, acl.Read}}
	case d.Publishes():
		return []need{{d.From, acl.Write}}
	case d.AsMirror().Mode == spec.Both:
		return []need{{d.From, acl.Read}, {d.From, acl.Write}}
	}
	return []need{{d.From, acl.Read}}
}

// lack is a need of a service that the policy denies to some hosts of its group. The service would only fail in its trial.
type lack struct {
	need
	group, service string
	fact           string // the path of the entry, if it is a registration without a TTL
	hosts          []services.Host
}

// lacksOf returns the paths that services need, and of which some of their hosts may use nothing.
func lacksOf(policy *cli.Policy, file *services.File) (all []lack) {
	hosts := services.HostsOf(policy)
	bySubject := map[string][]acl.Rule{}
	for _, r := range policy.File.Rules {
		bySubject[r.Subject] = append(bySubject[r.Subject], r)
	}
	subjects := make([][]string, len(hosts))
	for i, h := range hosts {
		subjects[i] = append([]string{"*", h.Alias, h.Key.String()}, h.Groups...)
	}
	for _, group := range file.Groups() {
		look := func(service, fact string, n need) {
			l := lack{need: n, group: group, service: service, fact: fact}
			for i, h := range hosts {
				grants := func(subject string) bool { return n.partlyGranted(bySubject[subject], h.Alias) }
				if slices.Contains(h.Groups, group) && !slices.ContainsFunc(subjects[i], grants) {
					l.hosts = append(l.hosts, h)
				}
			}
			if len(l.hosts) > 0 {
				all = append(all, l)
			}
		}
		for _, d := range file.Of(group) {
			for _, n := range needsOf(&d) {
				look(d.String(), "", n)
			}
		}
		for _, r := range file.RegistrationsOf(group) {
			fact := ""
			if r.TTL == 0 {
				fact = r.Path
			}
			look("registration "+r.Title(), fact, need{beforeAddress(r.Path), acl.Write})
		}
	}
	return all
}

// excusedLacks returns a test for the lacks that must not stop a new policy: the host has that lack under the present policy too, or it
// leaves a group, whose rights it is meant to lose. The test takes a host as the new policy has it.
func excusedLacks(present *cli.Policy, file *services.File) func(need, services.Host) bool {
	lacking, groups := map[record.PublicKey][]need{}, map[record.PublicKey][]string{}
	for _, l := range lacksOf(present, file) {
		for _, h := range l.hosts {
			lacking[h.Key] = append(lacking[h.Key], l.need)
		}
	}
	for _, h := range services.HostsOf(present) {
		groups[h.Key] = h.Groups
	}
	return func(n need, h services.Host) bool {
		leaves := slices.ContainsFunc(groups[h.Key], func(group string) bool { return !slices.Contains(h.Groups, group) })
		return leaves || slices.Contains(lacking[h.Key], n)
	}
}

// warnOfRights names the services that lack a right, and returns the rules that are missing.
func warnOfRights(env *cli.Env, policy *cli.Policy, file *services.File) (rules []string) {
	for _, l := range lacksOf(policy, file) {
		var names []string
		for _, h := range l.hosts {
			names = append(names, h.Alias)
		}
		env.Warn("%s: %s needs %s, which the policy does not let %s %s", l.group, l.service, l.path, cli.Some(names), l.op)
		rules = append(rules, l.ruleFor(l.group))
	}
	return rules
}

// partlyGranted reports whether some rules give a host the right at the path, or somewhere below it.
func (n need) partlyGranted(rules []acl.Rule, alias string) bool {
	prefix := selfpath.Expand(n.path, alias)
	return slices.ContainsFunc(rules, func(r acl.Rule) bool {
		if r.Op&n.op == 0 {
			return false
		}
		path := selfpath.Expand(r.Path, alias)
		return record.Covers(path, prefix) || record.Covers(prefix, path)
	})
}

// ruleFor returns the line of a policy that gives the right to a group. A rule cannot have a space, or {self} as a part of a segment,
// so it names the directory above such a segment.
func (n need) ruleFor(group string) string {
	segments := strings.Split(n.path, "/")
	i := slices.IndexFunc(segments, func(s string) bool {
		return strings.Contains(s, " ") || (s != selfpath.Word && strings.Contains(s, selfpath.Word))
	})
	if i < 0 {
		return fmt.Sprintf("%s %s %s", group, n.path, n.op)
	}
	above := cmp.Or(strings.Join(segments[:i], "/"), "/")
	return fmt.Sprintf("%s %s %s  # wider than needed: a rule cannot name %s", group, above, n.op, n.path)
}

// hintRules prints each missing rule once, on a line that can be pasted into the policy as it is. Where names the policy.
func hintRules(env *cli.Env, where string, rules []string) {
	slices.Sort(rules)
	rules = slices.Compact(rules)
	switch len(rules) {
	case 0:
	case 1:
		env.Hint("add this rule to %s:\n%s", where, rules[0])
	default:
		env.Hint("add these rules to %s:\n%s", where, strings.Join(rules, "\n"))
	}
}
