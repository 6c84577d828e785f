// Package lockadvice words what commands and logs tell an operator about the rules that a host needs to take part in a restart lock.
package lockadvice

import (
	"context"
	"fmt"
	"slices"

	"syncagent/acl"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/inforce"
	"syncagent/internal/record"
	"syncagent/internal/restartlock"
)

// hostsPerQuestion keeps a question about the policy small: the answer has a number for each path and identity.
const hostsPerQuestion = 100

// Rules returns the hint for a host or group that may not take part in a lock.
func Rules(subject, lock string) string {
	read, write := restartlock.Rules(subject, lock)
	return fmt.Sprintf("add these rules to the policy: `%s` and `%s`", read, write)
}

// Lacking returns the names of the hosts that the policy does not let take part in a lock.
func Lacking(ctx context.Context, show inforce.Show, lock string, hosts []acl.Identity) (names []string, _ error) {
	for some := range slices.Chunk(hosts, hostsPerQuestion) {
		paths := []string{lock}
		for _, h := range some {
			paths = append(paths, restartlock.Path(lock, h.Alias))
		}
		policy, err := inforce.Ask(ctx, show, &apiv1.ShowRequest{Paths: paths})
		if err != nil {
			return nil, err
		}
		for _, h := range some {
			if !policy.May(h.Key, acl.Read, lock) || !policy.May(h.Key, acl.Write, restartlock.Path(lock, h.Alias)) {
				names = append(names, h.Alias)
			}
		}
	}
	return names, nil
}

// OfHost returns a warning and its hint if one host may not take part in a lock; both are empty if it may, or is no member yet.
func OfHost(ctx context.Context, show inforce.Show, lock, peerID string) (warning, hint string, _ error) {
	key, err := record.ParsePublicKey(peerID)
	if err != nil {
		return "", "", err
	}
	policy, err := inforce.Ask(ctx, show, &apiv1.ShowRequest{})
	if err != nil || !policy.Member(key) {
		return "", "", err
	}
	host := acl.Identity{Alias: policy.All.AliasOf(key), Key: key}
	lacking, err := Lacking(ctx, show, lock, []acl.Identity{host})
	if len(lacking) == 0 {
		return "", "", err
	}
	subject := host.Alias
	if i := slices.IndexFunc(policy.All.Groups, func(g acl.Group) bool { return slices.Contains(g.Members, host.Alias) }); i >= 0 {
		subject = policy.All.Groups[i].Name
	}
	return fmt.Sprintf("the policy does not let this host take the restart lock %s, so its commands wait", lock), Rules(subject, lock), nil
}
