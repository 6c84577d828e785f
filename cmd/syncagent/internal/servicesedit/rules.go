package servicesedit

import (
	"context"
	"slices"
	"strings"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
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

// lack is a need of a service that the policy denies to some hosts of its group. The service would only fail in its trial.
type lack struct {
	services.Need
	group, service string
	fact           string // the path of the entry, if it is a registration without a TTL
	hosts          []services.Host
}

// lacksOf returns the paths that services need, and of which some of their hosts may use nothing.
func lacksOf(policy *cli.Policy, file *services.File) (all []lack) {
	hosts := services.HostsOf(policy)
	rules := services.RulesOf(policy.File)
	for _, group := range file.Groups() {
		look := func(service, fact string, n services.Need) {
			l := lack{Need: n, group: group, service: service, fact: fact}
			for _, h := range hosts {
				if slices.Contains(h.Groups, group) && len(rules.Granted(h, n)) == 0 {
					l.hosts = append(l.hosts, h)
				}
			}
			if len(l.hosts) > 0 {
				all = append(all, l)
			}
		}
		for _, d := range file.Of(group) {
			for _, n := range d.Needs() {
				look(d.String(), "", n)
			}
		}
		for _, r := range file.RegistrationsOf(group) {
			fact := ""
			if r.TTL == 0 {
				fact = r.Path
			}
			look("registration "+r.Title(), fact, services.RegistrationNeed(r.Path))
		}
	}
	return all
}

// excusedLacks returns a test for the lacks that the plan of the services leaves alone: the host has that lack under the present policy too,
// or it leaves a group, whose rights it is meant to lose, or it runs the service already, which is for the guards of the policy to judge.
// The test takes a host as the new policy has it.
func excusedLacks(present *cli.Policy, file *services.File) func(lack, services.Host) bool {
	lacking, groups := map[record.PublicKey][]services.Need{}, map[record.PublicKey][]string{}
	for _, l := range lacksOf(present, file) {
		for _, h := range l.hosts {
			lacking[h.Key] = append(lacking[h.Key], l.Need)
		}
	}
	for _, h := range services.HostsOf(present) {
		groups[h.Key] = h.Groups
	}
	return func(l lack, h services.Host) bool {
		leaves := slices.ContainsFunc(groups[h.Key], func(group string) bool { return !slices.Contains(h.Groups, group) })
		return leaves || slices.Contains(groups[h.Key], l.group) || slices.Contains(lacking[h.Key], l.Need)
	}
}

// warnOfRights names the services that lack a right, and returns the rules that are missing.
func warnOfRights(env *cli.Env, policy *cli.Policy, file *services.File) (rules []string) {
	for _, l := range lacksOf(policy, file) {
		var names []string
		for _, h := range l.hosts {
			names = append(names, h.Alias)
		}
		env.Warn("%s: %s needs %s, which the policy does not let %s %s", l.group, l.service, l.Path, cli.Some(names), l.Op)
		rules = append(rules, l.RuleFor(l.group))
	}
	return rules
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
