package servicesedit

import (
	"context"
	"slices"

	"syncagent/acl"
	"syncagent/agent/inforce"
	"syncagent/agent/lockadvice"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/restartlock"
)

// This file has the warnings of a plan about hosts that cannot use the restart lock of a service.

// warnOfLockRules names the hosts that the policy keeps out of the restart locks of their services. It returns the rules that
// are missing.
func warnOfLockRules(ctx context.Context, env *cli.Env, show inforce.Show, policy *cli.Policy, file *services.File) (rules []string) {
	for _, group := range file.Groups() {
		var hosts []acl.Identity
		for _, h := range services.HostsOf(policy) {
			if slices.Contains(h.Groups, group) {
				hosts = append(hosts, h.Identity)
			}
		}
		for _, lock := range services.LocksOf(file.Of(group)) {
			lacking, err := lockadvice.Lacking(ctx, show, lock, hosts)
			if err != nil {
				env.Warn("%s: cannot tell whether its hosts may take the restart lock %s: %v", group, lock, err)
			}
			if len(lacking) > 0 {
				env.Warn("%s: the policy does not let %s take the restart lock %s, so changes wait there", group, cli.Some(lacking), lock)
				read, write := restartlock.Rules(group, lock)
				rules = append(rules, read, write)
			}
		}
	}
	return rules
}
