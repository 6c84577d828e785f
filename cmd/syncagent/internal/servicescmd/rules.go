package servicescmd

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/services"
	"syncagent/crdtstore/record"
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
