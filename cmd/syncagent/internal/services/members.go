package services

import (
	"syncagent/acl"
	"syncagent/crdtstore/record"
	"syncagent/internal/inforce"
)

// Host is a member of the network with its groups.
type Host struct {
	acl.Identity
	Groups []string
}

// HostsOf returns the members by the policy in force, in its order.
func HostsOf(policy *inforce.Policy) []Host { return membersOf(policy.All, policy.Member) }

func membersOf(policy *acl.File, member func(record.PublicKey) bool) (hosts []Host) {
	groups := map[string][]string{}
	for _, g := range policy.Groups {
		for _, alias := range g.Members {
			groups[alias] = append(groups[alias], g.Name)
		}
	}
	for _, id := range policy.Identities {
		if member(id.Key) {
			hosts = append(hosts, Host{id, groups[id.Alias]})
		}
	}
	return hosts
}
