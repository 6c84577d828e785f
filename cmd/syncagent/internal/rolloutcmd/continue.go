package rolloutcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
)

// Continue returns the command `syncagent rollout continue`.
func Continue(env *cli.Env) *cobra.Command {
	var o stepOptions
	cmd := &cobra.Command{
		Use:   "continue PREFIX",
		Short: "Resume an interrupted rollout",
		Long: `Resume a rollout whose command was interrupted, on this or another host. It keeps its original
steps, --hold and --step-timeout. --probe and --key are not remembered, so pass them again.`,
		Example:     `  syncagent rollout continue /conf/nginx`,
		Annotations: cli.Manual("rollouts.md#resume-or-abort-a-rollout"),
		RunE:        cli.RunWith(env, runContinue, &o),
	}
	o.addFlags(cmd)
	return cmd
}

func runContinue(ctx context.Context, env *cli.Env, args []string, o stepOptions) error {
	agent, err := o.signing.Agent(env)
	if err != nil {
		return err
	}
	s, err := openRollout(ctx, env, args[0])
	if err != nil {
		return err
	}
	if s.Driven() {
		return api.Errorf(api.CodePrecondition, "%s takes the steps of this rollout", s.Host).
			WithHint("interrupt the command there first; if that host is gone, try again in two minutes")
	}
	return takeSteps(ctx, env, agent, s, o)
}
