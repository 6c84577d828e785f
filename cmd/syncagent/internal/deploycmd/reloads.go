//go:build linux && !client

package deploycmd

import (
	"context"
	"maps"
	"slices"
	"strings"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/importer"
	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
	"syncagent/internal/progress"
)

// reloads has the hosts that would run a command, by name. False means that a host may: it gets a changed value and has not said
// how it uses it, or it can list a registration that changes.
type reloads map[string]bool

// sorted returns both kinds of hosts. Neither list is nil.
func (r reloads) sorted() (certain, possible []string) {
	certain, possible = []string{}, []string{}
	for _, name := range slices.Sorted(maps.Keys(r)) {
		if r[name] {
			certain = append(certain, name)
		} else {
			possible = append(possible, name)
		}
	}
	return certain, possible
}

func (c *comparison) findReloads(ctx context.Context, env *cli.Env) (reloads, error) {
	r := reloads{}
	var changed []string
	for _, v := range c.values {
		changed = append(changed, v.Paths()...)
	}
	for paths := range slices.Chunk(changed, rollout.MaxChanges) {
		if err := r.addUsers(ctx, env, paths); err != nil {
			return nil, err
		}
	}
	for name, certain := range c.reloadsByServices(ctx, env) {
		r[name] = r[name] || certain
	}
	return r, nil
}

// addUsers asks the readers of some paths whether a change runs a command there. So mirrors that no services file names count too.
func (r reloads) addUsers(ctx context.Context, env *cli.Env, paths []string) error {
	answer, err := cli.Ask(ctx, env, env.Agent().KV.Rollout, &apiv1.RolloutRequest{Path: importer.CommonPrefix(paths), UsesOf: paths})
	if err != nil {
		return err
	}
	runsCommand := func(u *apiv1.FileUse) bool { return progress.Tests(u.GetTests()).Has(progress.TestCommand) }
	for _, h := range answer.GetHosts() {
		runs := slices.ContainsFunc(h.GetUses().GetList(), runsCommand)
		if runs || h.GetUses() == nil {
			r[h.GetName()] = r[h.GetName()] || runs
		}
	}
	return nil
}

// reloadsByServices returns the hosts that get other services, from the new file or by joining a group, and those that get other
// registrations to list.
func (c *comparison) reloadsByServices(ctx context.Context, env *cli.Env) reloads {
	movesHosts := c.policyDiffers() && slices.ContainsFunc(c.policy.Lines, func(line string) bool {
		return strings.HasPrefix(line, "+ group ") || strings.HasPrefix(line, "- group ") || strings.Contains(line, " /.sys/invite/")
	})
	switch {
	case c.services != nil && (movesHosts || c.services.Differs || c.services.Refused):
		return c.services.Reloads
	case !movesHosts:
		return nil
	}
	names, err := servicesedit.Reloads(ctx, env, c.policy.Next(env))
	if err != nil {
		env.Warn("cannot tell which services hosts would get with their new groups: %s", api.ErrorOf(err).Message)
	}
	return names
}
