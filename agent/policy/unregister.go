package policy

import (
	"context"
	"fmt"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services"
)

// A host that loses its place must leave every list, although it may be off. Its registrations are no loss, and get no keep lines, so
// usually the policy voids them. The command deletes those that stay valid: after a retirement, or if the host may still write their
// paths. Either way, hosts of every release come to the same view.

// Leftovers are the paths that a policy does not empty, each with the peer IDs of the authors whose values have to go.
type Leftovers map[string][]string

// standsForUnseen reports whether a change is no path, but says that versions stay which the agent cannot tell from registrations.
func standsForUnseen(c *apiv1.PathChange) bool {
	return c.GetUnregistered() && c.GetNow() == nil && c.GetThen() == nil
}

// noteUnregistered takes the registrations that end by the effect of the text.
func (p *change) noteUnregistered(e *effect) {
	var paths Paths
	for _, c := range e.unregistered {
		if standsForUnseen(c) {
			p.Unseen = true
			continue
		}
		if c.GetNow() != nil {
			paths.add(c)
		}
		if c.GetThen() != nil {
			p.Leftovers.add(c.GetPath(), c.GetNow().GetAuthor(), c.GetThen().GetAuthor())
		} else {
			delete(p.Leftovers, c.GetPath()) // the policy empties it
		}
	}
	for _, line := range paths.lines("this ends %s", "registration") {
		p.note("%s", line)
	}
}

// noteLostRegistrations takes the values of the registrations among these services.
func (p *change) noteLostRegistrations(ctx context.Context, lost []lostService) {
	for _, s := range lost {
		if s.IsRegistration() {
			p.noteLostRegistration(ctx, s.Outline, s.hosts)
		}
	}
}

// noteLostRegistration takes the values of a registration of the services file that these hosts lose. That includes those of hosts that
// seem to run: one may have died a moment ago.
func (p *change) noteLostRegistration(ctx context.Context, lost services.Outline, hosts []string) {
	names := map[string]string{}
	for _, name := range hosts {
		if key, known := p.now.All.KeyOf(name); known {
			names[key.String()] = name
		}
	}
	authors, err := lost.Registered(ctx, p.services(), names)
	if err != nil {
		p.Unseen = true
		p.risk(fmt.Sprintf("the values of the %s may stay, since they cannot be listed: %s", lost, api.ErrorOf(err).Message))
	}
	for path, author := range authors {
		p.Leftovers.add(path, author)
	}
}

func (l *Leftovers) add(path string, authors ...string) {
	if *l == nil {
		*l = Leftovers{}
	}
	(*l)[path] = append((*l)[path], authors...)
}
