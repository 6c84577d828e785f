package rolloutcmd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/client"
	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/internal/text/shell"
	"syncagent/sync/trigger"
)

// Rollout returns the command `syncagent rollout`.
func Rollout(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "rollout",
		Short:       "Change files on a few hosts first, then on all",
		Long:        `Change files on a few hosts first, then on all. "syncagent hosts PATH" shows which hosts have a file.`,
		Example:     `  syncagent rollout start /conf/nginx --from ./nginx`,
		Annotations: cli.Manual("rollouts.md#drive-one-change-with-a-rollout"),
	}
}

// openRollout returns a rollout that has not ended.
func openRollout(ctx context.Context, env *cli.Env, prefix string) (*rollout.Status, error) {
	s, err := rolloutOf(ctx, env, prefix)
	if err == nil && s.Ended() {
		err = api.Errorf(api.CodePrecondition, "the last rollout of %s has ended: %s", s.Prefix, outcome(s))
	}
	return s, err
}

func rolloutOf(ctx context.Context, env *cli.Env, prefix string) (*rollout.Status, error) {
	prefix, err := env.CleanPrefix(prefix)
	if err != nil {
		return nil, err
	}
	ctx, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	s, err := rollout.Get(ctx, env.Agent(), prefix)
	if above := path.Dir(prefix); api.CodeOf(err) == api.CodeNotFound && above != prefix {
		// The rollout of one file is that of the prefix above it.
		if one, err := rollout.Get(ctx, env.Agent(), above); err == nil && (one.Ended() || one.Only(prefix)) {
			return one, nil
		}
	}
	if api.CodeOf(err) == api.CodeNotFound {
		err = api.Errorf(api.CodeNotFound, "no rollout of %s, now or in the last day", prefix).
			WithHint("name the prefix with which it was started")
	}
	return s, err
}

func outcome(s *rollout.Status) string {
	if s.Why == "" {
		return string(s.State)
	}
	return string(s.State) + ": " + s.Why
}

// agentName returns the name of the agent that is asked, for others to know who does something.
func agentName(ctx context.Context, env *cli.Env) string {
	if r, err := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{}); err == nil && r.GetName() != "" {
		return r.GetName()
	}
	name, _ := os.Hostname()
	return name
}

// stepOptions are the options of the commands that take steps.
type stepOptions struct {
	signing writer.Options
	probe   string // the command that judges each step
}

func (o *stepOptions) addFlags(cmd *cobra.Command) {
	o.signing.AddKeyFlag(cmd)
	cmd.Flags().StringVar(&o.probe, "probe", "", "shell `COMMAND` that has to succeed on this host after each step; $SYNCAGENT_HOSTS names the hosts that have the change")
}

func (o *stepOptions) checkProbe() error {
	if o.probe != "" && strings.TrimSpace(o.probe) == "" {
		return cli.Usagef("--probe has no command")
	}
	return nil
}

// waysOn returns the hint for a rollout whose command was interrupted.
func (o *stepOptions) waysOn(prefix string) string {
	return waysOn(shell.Quote(prefix)+o.signing.QuotedKeyFlag(), o.probe != "")
}

func waysOn(quotedArgs string, probes bool) string {
	const orStop = " takes the next steps, `syncagent rollout stop %[1]s` takes the change back"
	if probes {
		return fmt.Sprintf("`syncagent rollout continue %[1]s --probe COMMAND`"+orStop, quotedArgs)
	}
	return fmt.Sprintf("`syncagent rollout continue %[1]s`"+orStop, quotedArgs)
}

// newDriver returns what takes the steps.
func (o *stepOptions) newDriver(ctx context.Context, env *cli.Env, agent *client.Client) *rollout.Steps {
	d := &rollout.Steps{Client: agent, Who: agentName(ctx, env), Say: env.Note, Warn: env.Warn}
	if o.probe != "" {
		d.Probe = shellProbe(env, o.probe)
	}
	return d
}

// takeSteps drives a rollout to its end.
func takeSteps(ctx context.Context, env *cli.Env, d *rollout.Steps, s *rollout.Status, o stepOptions) error {
	err := d.Take(ctx, s)
	if errors.Is(err, rollout.ErrOther) && len(s.Hosts) == 0 { // another one has begun at the same time
		if busy := rollout.CheckIdle(ctx, d.Client, s.Prefix); api.CodeOf(busy) == api.CodePrecondition {
			return busy
		}
	}
	howFar := "`syncagent hosts " + shell.Quote(s.Prefix) + "` shows how far the hosts are"
	switch {
	case err == nil && len(d.Without()) > 0:
		env.Note("done: the change is stored, but the rollout has not seen it work on %s", strings.Join(d.Without(), ", "))
		return nil
	case err == nil:
		env.Note("done: all hosts have the change")
		return nil
	case errors.Is(err, rollout.ErrUnconfirmed) && ctx.Err() != nil:
		return api.Errorf("interrupted", "interrupted: the change is stored, and goes on to any host outside the steps").WithHint("%s", howFar)
	case errors.Is(err, rollout.ErrUnconfirmed):
		undo := ""
		if refused, is := errors.AsType[rollout.RefusedError](err); is {
			undo = writer.UndoHint(env, refused.Write)
		}
		return api.Errorf(api.CodeReplicas, "%v", err).WithHint("%sthe values stay; %s, and `syncagent status` on a host shows the cause", undo, howFar)
	case errors.Is(err, rollout.ErrTakenBack) && s.Begun == 0:
		return api.Errorf("taken_back", "%w", err).WithHint("no host had it yet")
	case errors.Is(err, rollout.ErrTakenBack):
		d.AwaitWayBack(ctx, s)
		return api.Errorf("taken_back", "%w", err).
			WithHint("all hosts have their old files again; if a command refused the change, `syncagent status` on its host shows the output for an hour")
	case errors.Is(err, rollout.ErrOther):
		return api.Errorf("error", "%w", err).WithHint("`syncagent rollout status %s` says who", shell.Quote(s.Prefix))
	case ctx.Err() != nil:
		return api.Errorf("interrupted", "interrupted: the rollout stays where it is").WithHint("%s", o.waysOn(s.Prefix))
	}
	return mayNotWrite(s.Prefix, err)
}

// mayNotWrite names the prefix in place of the path of a rollout that the policy forbids to write.
func mayNotWrite(prefix string, err error) error {
	if !errors.Is(err, client.ErrDenied) {
		return err
	}
	return api.Errorf(api.CodeDenied, "a rollout of %s needs the right to write all of it, which the policy does not give you", prefix).
		WithHint("`syncagent acl can NAME write %s` says which rules count; an admin changes them with `syncagent acl apply`", shell.Quote(prefix))
}

// shellProbe returns a function that runs a shell command. What that prints is for the user alone.
func shellProbe(env *cli.Env, command string) func(context.Context, []string) error {
	said := ""
	return func(ctx context.Context, hosts []string) error {
		r := trigger.Command{Args: []string{"/bin/sh", "-c", command}, Timeout: trigger.DefaultTimeout}.Run(ctx, nil, "SYNCAGENT_HOSTS="+strings.Join(hosts, " "))
		if output := strings.TrimSpace(string(r.Output)); r.Err != nil && output != said {
			said = output
			env.Note("the probe says: %s", output)
		}
		return r.Err
	}
}
