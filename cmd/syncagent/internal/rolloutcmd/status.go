package rolloutcmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

// Status returns the command `syncagent rollout status`.
func Status(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "status PREFIX",
		Short: "Show which hosts a rollout has reached, or how the last one ended",
		Long: `Show which hosts a rollout has reached, and whether a command is running its next steps. For a
day after the end, show the outcome.`,
		Example:     `  syncagent rollout status /conf/nginx`,
		Annotations: cli.Manual("rollouts.md#resume-or-abort-a-rollout"),
		RunE:        cli.Run(env, runStatus),
	}
}

func runStatus(ctx context.Context, env *cli.Env, args []string) error {
	env.Stdout.ForPeople()
	s, err := rolloutOf(ctx, env, args[0])
	if err != nil {
		return err
	}
	names := hostNames(ctx, env, s.Hosts)
	result := map[string]any{
		"prefix": s.Prefix, "state": s.State, "driver": s.Host, "seen": s.Seen, "changes": len(s.Changes), "steps": s.Steps, "begun": s.Begun, "hosts": names,
		"probe": s.Probes,
	}
	if s.Why != "" {
		result["why"] = s.Why
	}
	env.Show(result, func() { printRollout(env, s, names) })
	return nil
}

func printRollout(env *cli.Env, s *rollout.Status, hosts []string) {
	seen := env.FormatTime(s.Seen)
	if s.Ended() {
		fmt.Fprintf(env.Stdout, "%s, %s by %s\n", outcome(s), seen, s.Host)
		return
	}
	fmt.Fprintf(env.Stdout, "changes  %s below %s\nsteps    %s; %d of %d begun\nhosts    %s\n", api.Counted(len(s.Changes), "path"), s.Prefix,
		strings.Join(s.Steps, ", "), s.Begun, len(s.Steps), cli.OrDash(strings.Join(hosts, ", ")))
	if s.Driven() {
		fmt.Fprintf(env.Stdout, "driver   %s\n", s.Host)
		return
	}
	fmt.Fprintf(env.Stdout, "driver   none since %s; the last was %s\n", seen, s.Host)
	env.Hint("%s", waysOn(shell.Quote(s.Prefix), s.Probes))
}

// hostNames returns the names of hosts, or their peer IDs where the agent does not know them. It needs no right to see the policy.
func hostNames(ctx context.Context, env *cli.Env, ids []string) []string {
	names := append([]string{}, ids...)
	s, _ := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{}) // after an error the IDs remain
	for _, p := range append(s.GetPeers(), &apiv1.Peer{PeerId: s.GetPeerId(), Name: s.GetName()}) {
		if i := slices.Index(ids, p.GetPeerId()); i >= 0 {
			names[i] = cmp.Or(p.GetAlias(), p.GetName(), ids[i])
		}
	}
	return names
}
