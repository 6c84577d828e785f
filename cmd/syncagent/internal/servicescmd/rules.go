package servicescmd

import (
	"cmp"
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/services"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/crdtstore/record"
	"syncagent/internal/selfpath"
)

// missingRules returns the lines that the policy lacks so that the hosts of these groups can read the file, and this agent can publish it.
// The policy must have the rights at api.ServicesPrefix.
func missingRules(ctx context.Context, env *cli.Env, policy *cli.Policy, groups []string) (rules []string, err error) {
	for _, group := range groups {
		if !mayRead(policy, group) {
			rules = append(rules, group+" "+api.ServicesPrefix+" read")
		}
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

// warnOfUnreadable names the services whose hosts may read nothing of what they need. Each would only fail in its trial.
func warnOfUnreadable(env *cli.Env, policy *cli.Policy, file *services.File) {
	hosts := services.HostsOf(policy)
	for _, group := range file.Groups() {
		for _, d := range file.Of(group) {
			var denied []string
			for _, h := range hosts {
				if slices.Contains(h.Groups, group) && !readsPartOf(policy, h, neededBy(&d)) {
					denied = append(denied, h.Alias)
				}
			}
			if len(denied) > 0 && d.Flags["mode"] != "push" {
				env.Warn("%s: %s needs %s, which the policy does not let %s read", group, &d, neededBy(&d), cli.Some(denied))
				env.Hint("add this rule to the policy: %s %s read", group, neededBy(&d))
			}
		}
	}
}

// neededBy returns the path or prefix that a service reads first.
func neededBy(d *services.Definition) string {
	if d.Kind == unit.Render && !d.FromStore() {
		return cmp.Or(d.Flags["prefix"], "/")
	}
	return d.From
}

// readsPartOf reports whether a host may read a prefix, or something below it.
func readsPartOf(policy *cli.Policy, h services.Host, prefix string) bool {
	prefix = selfpath.Expand(prefix, h.Alias)
	subjects := append([]string{"*", h.Alias, h.Key.String()}, h.Groups...)
	return slices.ContainsFunc(policy.File.Rules, func(r acl.Rule) bool {
		if r.Op&acl.Read == 0 || !slices.Contains(subjects, r.Subject) {
			return false
		}
		path := selfpath.Expand(r.Path, h.Alias)
		return record.Covers(path, prefix) || record.Covers(prefix, path)
	})
}
