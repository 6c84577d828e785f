package servicescmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/services"
)

// historyDepth is how many versions of each copy are searched for the newest signed one.
const historyDepth = 20

// Show returns the command `syncagent services show`.
func Show(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the services of all groups",
		Long: `Print the file that "syncagent services apply" published last. A value that no admin has signed is
never printed. "syncagent hosts ` + api.ServicesPrefix + `" shows which hosts run the file.`,
		RunE: cli.Run(env, runShow),
	}
}

func runShow(ctx context.Context, env *cli.Env, _ []string) error {
	policy, err := env.Policy(ctx)
	if err != nil {
		return err
	}
	p, err := readPublished(ctx, env, policy)
	if err != nil {
		return err
	}
	for _, path := range p.wrong {
		env.Warn("%s is not the newest file that an admin key has signed, so hosts refuse it: run `syncagent services apply` again", path)
	}
	here, s := services.InForce(), p.newest
	switch {
	case s == nil && here == nil:
		return api.Errorf(api.CodeNotFound, "there are no services of groups that this host may read").WithHint("`syncagent services apply FILE` publishes them")
	case s == nil:
		s = here // its key was replaced
	case here != nil && !here.Same(s):
		env.Note("this is serial %d; this host still runs serial %d", s.Serial, here.Serial)
	}
	env.Show(map[string]any{"text": string(s.Text), "serial": s.Serial, "admin": s.Admin.String()}, func() { fmt.Fprintf(env.Stdout, "%s", s.Text) })
	return nil
}

// published is what the store has below api.ServicesPrefix. Hosts may have written there, so nothing in it counts without a signature.
type published struct {
	newest *services.Signed // that a present admin has signed, also if it was replaced or deleted; nil: none
	groups []string         // of the policy that have a copy, or had one
	wrong  []string         // paths that do not show newest
}

func readPublished(ctx context.Context, env *cli.Env, policy *cli.Policy) (p published, err error) {
	network, err := hostcmd.FindNetwork(ctx, env)
	if err != nil {
		return p, err
	}
	note := func(s *services.Signed) {
		if s != nil && s.Verify(network.ID, network.Admins) == nil && (p.newest == nil || s.Serial > p.newest.Serial) {
			p.newest = s
		}
	}
	note(services.InForce())
	shown := map[string]*services.Signed{}
	for _, g := range policy.File.Groups {
		at := services.PathOf(g.Name)
		if _, seen := shown[at]; seen {
			continue
		}
		shown[at] = nil
		r, err := cli.Ask(ctx, env, env.Agent().KV.History, &apiv1.HistoryRequest{Path: at, Values: true, Limit: historyDepth})
		if e := api.ErrorOf(err); e != nil && (e.Code == api.CodeNotFound || e.Code == api.CodeDenied) {
			continue
		}
		if err != nil {
			return p, err
		}
		p.groups = append(p.groups, g.Name)
		for i, e := range r.GetEntries() {
			s, _ := services.ParseSigned(e.GetValue()) // nil for anything else
			note(s)
			if i == 0 && s != nil && s.Verify(network.ID, network.Admins) == nil {
				shown[at] = s
			}
		}
	}
	for _, group := range p.groups {
		if at := services.PathOf(group); !shown[at].Same(p.newest) {
			p.wrong = append(p.wrong, at)
		}
	}
	return p, nil
}
