package policyedit

import (
	"context"
	"maps"
	"slices"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
	"syncagent/internal/shell"
)

// A host that loses its place must leave every list, although it may be off. Its registrations are no loss, and get no keep lines, so
// usually the policy voids them. The command deletes those that stay valid: after a retirement, or if the host may still write their
// paths. Either way, hosts of every release come to the same view.

// leftovers are the paths that a policy does not empty, each with the peer IDs of the authors whose values have to go.
type leftovers map[string][]string

// noteUnregistered takes the registrations that end by the effect of the text.
func (p *change) noteUnregistered(env *cli.Env, e *effect) {
	var paths pathCount
	for _, c := range e.unregistered {
		if c.GetNow() != nil {
			paths.add(c)
		}
		if c.GetThen() != nil {
			p.leftovers.add(c.GetPath(), c.GetNow().GetAuthor(), c.GetThen().GetAuthor())
		}
	}
	for _, line := range paths.lines("this ends %s", "registration") {
		env.Note("%s", line)
	}
}

// noteLostRegistration takes the values of a registration of the services file that these hosts lose. One that runs deletes its own.
func (p *change) noteLostRegistration(ctx context.Context, env *cli.Env, lost services.Outline, hosts []string) error {
	if !lost.IsRegistration() || p.dryRun {
		return nil
	}
	isOffline := offlineKeys(ctx, env)
	offline := map[record.PublicKey]string{}
	for _, name := range hosts {
		if key, known := p.now.All.KeyOf(name); known && isOffline(key) {
			offline[key] = name
		}
	}
	authors, err := lost.Registered(ctx, env.Services(), offline)
	for path, author := range authors {
		p.leftovers.add(path, author)
	}
	return err
}

func (l *leftovers) add(path string, authors ...string) {
	if *l == nil {
		*l = leftovers{}
	}
	(*l)[path] = append((*l)[path], authors...)
}

// remove deletes them, once the policy is in force. A value that the successor of a host has written meanwhile stays.
func (l leftovers) remove(ctx context.Context, env *cli.Env) error {
	var staying []string
	var failed error
	for _, path := range slices.Sorted(maps.Keys(l)) {
		r, err := cli.Ask(ctx, env, env.Agent().KV.Get, &apiv1.GetRequest{Path: path})
		if err == nil && slices.Contains(l[path], r.GetEntry().GetAuthor()) {
			_, err = cli.Ask(ctx, env, env.Agent().KV.Delete, &apiv1.DeleteRequest{Path: path})
		}
		if err != nil && api.CodeOf(err) != api.CodeNotFound {
			staying, failed = append(staying, "syncagent rm "+shell.Quote(path)), err
		}
	}
	if failed == nil {
		return nil
	}
	return api.Errorf("partly", "the policy is in force, but %s of hosts that have lost their place could not be deleted: %s",
		api.Counted(len(staying), "registration"), api.ErrorOf(failed).Message).
		WithHint("%s", cli.Listed("run this with a key that may write there", staying))
}
