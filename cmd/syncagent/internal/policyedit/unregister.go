package policyedit

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/pause"
	"syncagent/internal/text/shell"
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
		} else {
			delete(p.leftovers, c.GetPath()) // the policy empties it
		}
	}
	for _, line := range paths.lines("this ends %s", "registration") {
		env.Note("%s", line)
	}
}

// noteLostRegistration takes the values of a registration of the services file that these hosts lose. That includes those of hosts that
// seem to run: one may have died a moment ago.
func (p *change) noteLostRegistration(ctx context.Context, env *cli.Env, lost services.Outline, hosts []string) {
	if !lost.IsRegistration() || p.blind {
		return
	}
	names := map[string]string{}
	for _, name := range hosts {
		if key, known := p.now.All.KeyOf(name); known {
			names[key.String()] = name
		}
	}
	authors, err := lost.Registered(ctx, env.Services(), names)
	if err != nil {
		p.risks = append(p.risks, fmt.Sprintf("the values of the %s may stay, since they cannot be listed: %s", lost, api.ErrorOf(err).Message))
	}
	for path, author := range authors {
		p.leftovers.add(path, author)
	}
}

func (l *leftovers) add(path string, authors ...string) {
	if *l == nil {
		*l = leftovers{}
	}
	(*l)[path] = append((*l)[path], authors...)
}

// ownDeleteWait is how long a host that runs may need to delete a registration that it has lost.
const ownDeleteWait = 15 * time.Second

// remove deletes them, once the policy is in force. If the caller may not, it waits for their hosts to do so.
func (l leftovers) remove(ctx context.Context, env *cli.Env) error {
	for end := time.Now().Add(ownDeleteWait); ; {
		err := l.removeOnce(ctx, env)
		if err == nil || time.Now().After(end) || !pause.For(ctx, time.Second) {
			return err
		}
	}
}

// removeOnce tries to delete each. A value that the successor of a host has written meanwhile stays.
func (l leftovers) removeOnce(ctx context.Context, env *cli.Env) error {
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
