package rolloutcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/acl"
	"syncagent/agent/api"
	"syncagent/agent/importer"
	"syncagent/agent/rollout"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/valuediff"
	"syncagent/cmd/syncagent/internal/writer"
	"syncagent/sync/wave"
)

type startOptions struct {
	rollout.Plan
	stepOptions
	from    string
	dryRun  bool
	input   importer.Options
	preview valuediff.Options
}

// Start returns the command `syncagent rollout start`.
func Start(env *cli.Env) *cobra.Command {
	o := startOptions{Hold: rollout.DefaultHold, Timeout: rollout.DefaultTimeout}
	cmd := &cobra.Command{
		Use:   "start PREFIX --from DIR",
		Short: "Change files on a few hosts first, then on all",
		Long: `Deploy a change in steps: first on a few canary hosts, then on more, then on all. If a step fails,
all hosts get their old files again, and the exit code is 6. After the last step, the values are
stored. If a host that took no part in the steps then refuses them, they stay, and the exit code is 7.`,
		Example: `  # To web1, then to a tenth of the hosts, then to all
  syncagent rollout start /conf/nginx --from ./nginx --steps web1,10%,all

  # One file, with a health check from this host after each step
  syncagent rollout start /conf/app.yaml --from app.yaml --probe 'curl -fsS http://web1/health'`,
		RunE: cli.RunWith(env, runStart, &o),
	}
	f := cmd.Flags()
	f.StringVar(&o.from, "from", "", "`DIR` (or file) with the new files")
	f.StringSliceVar(&o.Steps, "steps", rollout.DefaultSteps, "`STEPS` by which hosts get the change")
	cli.DurationVar(f, &o.Hold, "hold", "wait for `D` after each step; the hosts must stay free of errors")
	cli.DurationVar(f, &o.Timeout, "step-timeout", "time limit `D` for each step")
	f.BoolVar(&o.input.Delete, "delete", false, "also delete the paths below PREFIX that are not in DIR")
	f.BoolVarP(&o.input.Yes, "yes", "y", false, "with --delete, continue even if DIR seems to be at the wrong depth")
	f.BoolVarP(&o.dryRun, "dry-run", "n", false, "print what would change, but change nothing")
	writer.AddModeFlags(cmd, &o.input.ModeFlags)
	o.preview.AddFlags(cmd)
	o.addFlags(cmd)
	cli.GroupFlags(cmd, "a preview", "dry-run", "diff", "reveal")
	return cmd
}

// check completes the steps, and says what is wrong with the options.
func (o *startOptions) check() (err error) {
	if o.from == "" {
		return cli.Usagef("what shall change? name the new files with --from DIR")
	}
	o.Steps, err = rollout.ParseSteps(o.Steps)
	if err != nil {
		return cli.Usagef("%v", err)
	}
	if o.Hold < 0 || o.Timeout <= o.Hold {
		return cli.Usagef("--step-timeout must be longer than --hold")
	}
	return o.checkProbe()
}

func runStart(ctx context.Context, env *cli.Env, args []string, o startOptions) error {
	if err := cmp.Or(o.check(), o.preview.Check(env)); err != nil {
		return err
	}
	prefix, err := env.CleanPrefix(args[0])
	if err != nil {
		return err
	}
	agent, err := o.signing.Agent(env)
	if err != nil {
		return err
	}
	o.input.DryRun = o.dryRun || o.preview.Diff
	found, err := importer.ChangesFrom(ctx, writer.SessionOf(env, agent), prefix, o.from, o.input)
	if err != nil {
		return o.explain(err, prefix)
	}
	prefix = found.Prefix
	changes := found.List
	if len(changes) == 0 && found.Refusal == nil {
		env.Note("nothing to do: the values below %s are those of %s", prefix, o.from)
		return nil
	}
	if err := rollout.Check(ctx, env.Agent(), prefix, changes); err != nil {
		return o.explain(err, prefix)
	}
	if err := checkNamedHosts(ctx, env, o.Steps); err != nil {
		return err
	}
	if o.preview.Diff {
		return cmp.Or(printDiffs(ctx, o.preview.Printer(env), found), found.Refusal)
	}
	for _, change := range changes {
		verb := "put"
		if change.Remove {
			verb = "delete"
		}
		if o.dryRun {
			fmt.Fprintf(env.Stdout, "%s %s\n", verb, change.Path)
		} else {
			env.Note("%s %s", verb, change.Path)
		}
	}
	if o.dryRun {
		return found.Refusal
	}
	d := o.newDriver(ctx, env, agent)
	s, err := d.Begin(ctx, prefix, o.Plan, changes)
	if err != nil {
		env.IfInterrupted("the rollout may have begun, but no host has the change", o.waysOn(prefix))
		return mayNotWrite(prefix, err)
	}
	return takeSteps(ctx, env, d, s, o.stepOptions)
}

// explain names the rule that a preview lacks.
func (o *startOptions) explain(err error, prefix string) error {
	if !o.input.DryRun {
		return err
	}
	return cli.NeedsRead(err, prefix)
}

// checkNamedHosts refuses a step that names no member. Only the rollout itself can tell whether a member can take part.
func checkNamedHosts(ctx context.Context, env *cli.Env, steps []string) error {
	named := slices.DeleteFunc(slices.Clone(steps), func(step string) bool {
		_, counts, _ := wave.Size(step, 1) // ParseSteps has checked it
		return counts
	})
	if len(named) == 0 {
		return nil
	}
	policy, err := env.Policy(ctx)
	if err != nil {
		return nil //nolint:nilerr // a caller may not see the policy; the first step checks the names too
	}
	for _, step := range named {
		means := func(host acl.Identity) bool {
			matches, _ := path.Match(step, host.Alias)
			return matches || host.MayBeCalled(step) || host.Key.String() == step
		}
		if !slices.ContainsFunc(policy.Members(), means) {
			return api.Errorf(api.CodePrecondition, "step %q: no connected host of this name, and none in the policy", step).
				WithHint("nothing was written; `syncagent hosts` lists the names")
		}
	}
	return nil
}

func printDiffs(ctx context.Context, printer valuediff.Printer, changes importer.Changes) (err error) {
	for _, c := range changes.List {
		printer := printer.Hiding(changes.Secret(c))
		if c.Remove {
			err = printer.Delete(ctx, c.Path)
		} else {
			_, err = printer.Put(ctx, valuediff.Put{Path: c.Path, Content: bytes.NewReader(c.Value), Mode: c.Mode})
		}
		if err != nil {
			return err
		}
	}
	return nil
}
