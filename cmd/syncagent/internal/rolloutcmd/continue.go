package rolloutcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
)

type continueOptions struct {
	stepOptions
	noProbe bool
}

// Continue returns the command `syncagent rollout continue`.
func Continue(env *cli.Env) *cobra.Command {
	var o continueOptions
	cmd := &cobra.Command{
		Use:   "continue PREFIX",
		Short: "Resume an interrupted rollout",
		Long: `Resume a rollout whose command was interrupted, on this or another host. It keeps its original
steps, --hold and --step-timeout. Pass --key and --probe again. A rollout that had a probe continues
only with --probe or --no-probe.`,
		Example:     `  syncagent rollout continue /conf/nginx`,
		Annotations: cli.Manual("rollouts.md#resume-or-abort-a-rollout"),
		RunE:        cli.RunWith(env, runContinue, &o),
	}
	o.addFlags(cmd)
	cmd.Flags().BoolVar(&o.noProbe, "no-probe", false, "continue without the probe that the rollout had")
	return cmd
}

func runContinue(ctx context.Context, env *cli.Env, args []string, o continueOptions) error {
	if o.noProbe && o.probe != "" {
		return cli.Usagef("--probe and --no-probe exclude each other")
	}
	if err := o.checkProbe(); err != nil {
		return err
	}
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
	if s.Probes && o.probe == "" && !o.noProbe {
		return cli.Usagef("the rollout of %s had a probe, which may be failing; its command is not stored", s.Prefix).
			WithHint("%s; --no-probe continues without a probe", waysOn(shell.Quote(s.Prefix)+o.signing.QuotedKeyFlag(), true))
	}
	return takeSteps(ctx, env, o.newDriver(ctx, env, agent), s, o.stepOptions)
}
