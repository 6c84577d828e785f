package servicesedit

import (
	"context"
	"fmt"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
)

// Show prints the file in force.
func Show(ctx context.Context, env *cli.Env, _ []string) error {
	policy, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	p, err := readPublished(ctx, env, policy)
	if err != nil {
		return err
	}
	s := p.inForce(env)
	if s == nil && len(p.groups) > 0 {
		return unsignedError()
	}
	if s == nil {
		return api.Errorf(api.CodeNotFound, "there are no services of groups that this host may read").WithHint("`syncagent services apply FILE` publishes them")
	}
	text := copyOf(s)
	env.Show(map[string]any{"text": string(text), "serial": s.Serial, "admin": s.Admin.String()}, func() { fmt.Fprintf(env.Stdout, "%s", text) })
	return nil
}

// unsignedError says that the store has a services file, but only hosts can tell whether they run it.
func unsignedError() error {
	return api.Errorf(api.CodeNotFound, "no present admin has signed the services file").
		WithHint("take it from `syncagent services show` on a host that runs it, and publish it with `syncagent services apply FILE`")
}

// published is what the store has below api.ServicesPrefix.
type published struct {
	newest *services.Signed         // that a present admin has signed, also if it was replaced or deleted; nil: none
	groups []string                 // of the policy that have a copy, or had one
	copies map[string]services.Copy // by group
	wrong  []string                 // paths that do not show newest
}

func readPublished(ctx context.Context, env *cli.Env, policy *cli.Policy) (p published, err error) {
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return p, err
	}
	s, _ := services.InForce() // only root may know
	if s != nil && s.Verify(network.ID, network.Admins) == nil {
		p.newest = s
	}
	copies := map[string]services.Copy{}
	p.copies = copies
	for _, g := range policy.File.Groups {
		if _, seen := copies[g.Name]; seen {
			continue
		}
		c, err := services.ReadCopy(ctx, env.Services(), g.Name, network.ID, network.Admins)
		if err != nil {
			return p, err
		}
		copies[g.Name] = c
		if c.Exists {
			p.groups = append(p.groups, g.Name)
		}
		if c.Newest != nil && (p.newest == nil || c.Newest.Serial > p.newest.Serial) {
			p.newest = c.Newest
		}
	}
	for _, group := range p.groups {
		if c := copies[group]; c.Hidden || !c.Newest.Same(p.newest) {
			p.wrong = append(p.wrong, services.PathOf(group))
		}
	}
	return p, nil
}

// history returns the signed files that the store still has, in any order.
func (p published) history() (files []*services.Signed) {
	for _, c := range p.copies {
		for _, v := range c.History {
			files = append(files, v.Signed)
		}
	}
	return files
}

// inForce returns the file to show to an admin, or nil. It warns if the hosts do not take that file.
func (p published) inForce(env *cli.Env) *services.Signed {
	for _, path := range p.wrong {
		env.Warn("%s is not the newest file that an admin key has signed, so hosts refuse it: run `syncagent services apply` again", path)
	}
	here, _ := services.InForce() // only root may know
	s := p.newest
	switch {
	case s == nil && here != nil:
		s = here
		env.Warn("this host runs this file, but its key %s is no admin any more: read it before you sign it again", s.Admin)
	case here != nil && !here.Same(s):
		env.Note("this is serial %d; this host still runs serial %d", s.Serial, here.Serial)
	}
	return s
}
