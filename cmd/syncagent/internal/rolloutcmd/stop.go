package rolloutcmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
)

// Stop returns the command `syncagent rollout stop`.
func Stop(env *cli.Env) *cobra.Command {
	var o writer.Options
	cmd := &cobra.Command{
		Use:         "stop PREFIX",
		Short:       "Abort a rollout and roll back its change",
		Long:        `Abort a rollout and roll back its change: all hosts get their old files again.`,
		Example:     `  syncagent rollout stop /conf/nginx`,
		Annotations: cli.Manual("rollouts.md#resume-or-abort-a-rollout"),
		RunE:        cli.RunWith(env, runStop, &o),
	}
	o.AddKeyFlag(cmd)
	return cmd
}

// wayBackWait is how long stop spends on finding the hosts whose command waits.
const wayBackWait = 10 * time.Second

func runStop(ctx context.Context, env *cli.Env, args []string, o writer.Options) error {
	agent, err := o.Agent(env)
	if err != nil {
		return err
	}
	s, err := openRollout(ctx, env, args[0])
	if errors.Is(err, rollout.ErrInvalid) {
		s = &rollout.Status{}
		s.Prefix, err = env.CleanPrefix(args[0])
	}
	if err != nil {
		return err
	}
	s.Host = agentName(ctx, env)
	if err := s.TakeBack(ctx, agent, "somebody stopped it"); err != nil {
		return mayNotWrite(s.Prefix, err)
	}
	env.Note("the change of %s is taken back", s.Prefix)
	if len(s.Hosts) > 0 {
		ctx, cancel := context.WithTimeout(ctx, wayBackWait)
		defer cancel()
		(&rollout.Steps{Client: agent, Warn: env.Warn}).AwaitWayBack(ctx, s)
	}
	return nil
}
