// Package erasecmd is the command `syncagent erase`. It gets a plan from the agent, signs orders with an admin key, and asks all hosts
// until they have confirmed. docs/design-store.md explains an erasure.
package erasecmd

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/signing"
	"syncagent/internal/erasure"
	"syncagent/internal/record"
)

// dryRunWait replaces signing.EraseWait in a dry run.
const dryRunWait = 5 * time.Second

type options struct {
	recursive, dryRun, yes, force bool
	adminKey                      string
}

// Erase returns the command `syncagent erase`.
func Erase(env *cli.Env) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:        "erase PATH | erase -r PREFIX",
		SuggestFor: []string{"destroy", "purge", "shred", "wipe"},
		Short:      "Remove the old versions of a path from the disks of all hosts",
		Long: `Remove all versions of a path but the current one from the stores and mirrors of all hosts, for good.
The current value stays, so delete or replace a secret first. It needs an admin key.

Exit code 0 means that every host has confirmed. Otherwise it exits with 7 after --timeout
(default 2m), and names each host with its reason. Those hosts still erase as soon as they can.
It skips ephemeral hosts that have stopped, and names them.`,
		Example: `  # List the versions that would go; exits with 7 if there are any
  syncagent erase /secrets/db --dry-run

  # Erase them
  syncagent erase /secrets/db -y

  # Erase the history of all paths below a prefix
  syncagent erase -r /secrets -y`,
		Annotations: cli.Manual("secrets.md#remove-a-secret"),
		RunE:        cli.RunWith(env, run, &o),
	}
	cmd.Flags().BoolVarP(&o.recursive, "recursive", "r", false, "erase at all paths at and below the prefix")
	cmd.Flags().BoolVarP(&o.dryRun, "dry-run", "n", false, "sign nothing: list the versions, or check an earlier erasure")
	cmd.Flags().BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&o.force, "force", "f", false, "erase even if this host knows no version of the path")
	signing.AddAdminKeyFlag(cmd, &o.adminKey)
	return cmd
}

func run(ctx context.Context, env *cli.Env, args []string, o options) error {
	path, err := record.CleanPrefix(args[0])
	if err != nil {
		return err
	}
	network, err := signing.FindNetwork(ctx, env)
	if err != nil {
		return err
	}
	p, err := askPlan(ctx, env, network.ID, path, o.recursive)
	if o.dryRun {
		err = cli.NeedsRead(err, path)
	}
	if err != nil {
		return err
	}
	if p.isUnknown() && !o.force {
		printResult(env, p, false, &answers{})
		return api.Errorf(api.CodeNotFound, "this host knows no version of %s, so nothing was erased", path).
			WithHint("check the spelling; if the path has left the history, add -f: its bytes may still be on the disks")
	}
	signs := len(p.newItems) > 0 && !o.dryRun
	var admin *signing.Admin
	if signs {
		admin, err = network.Admin(o.adminKey)
		if err != nil {
			return err
		}
	}
	p.print(env)
	fleet := newPoll(p, p.items, p.empty)
	if len(p.newItems) > 0 {
		before, err := checkBeforeSigning(ctx, env, p)
		if err != nil {
			return err
		}
		if o.dryRun {
			printResult(env, p, false, before)
			return errNotSigned(before.hosts)
		}
		fleet.noteBeforeSigning(before)
		if err := sign(ctx, env, admin, p, o.yes); err != nil {
			return err
		}
	}
	wait := signing.EraseWait
	if o.dryRun {
		wait = dryRunWait
		fleet.skipsOff = env.Timeout == 0
	}
	last, err := fleet.untilDone(ctx, env, cmp.Or(env.Timeout, wait))
	if err != nil {
		return withRepeatHint(err, signs)
	}
	printResult(env, p, signs, last)
	return conclude(env, p, last.hosts)
}

// checkBeforeSigning asks all hosts once about the new items, warns of what they say, and returns their answers.
func checkBeforeSigning(ctx context.Context, env *cli.Env, p *plan) (*answers, error) {
	end := env.Busy("asking the hosts")
	answers, err := newPoll(p, p.newItems, nil).once(ctx, env, false)
	end()
	if err != nil {
		return nil, err
	}
	// A host that lacks a revocation would name the thief's version as the floor, and one that lacks a grant would name a live value singly.
	endsVersions := slices.ContainsFunc(p.newItems, func(i erasure.Item) bool { return i.Kind != erasure.None })
	if endsVersions && len(answers.judgeOtherwise) > 0 {
		return nil, api.Errorf(api.CodePrecondition, "nothing was signed: by another policy, one of these versions may be the live value on %s",
			cli.Some(answers.judgeOtherwise)).WithHint("repeat this when all hosts have the same policy; `syncagent hosts` shows theirs")
	}
	warnOfHosts(env, answers.hosts)
	env.Warn("an erasure is final: neither `restore` nor a revocation brings a version back")
	return answers, nil
}

// warnOfHosts names the hosts that will keep a version, or may.
func warnOfHosts(env *cli.Env, hosts []*apiv1.ErasureHost) {
	var mirrors, off []string
	for _, h := range hosts {
		for _, r := range h.GetReasons() {
			switch erasure.Reason(r.GetCode()) {
			case erasure.Mirror:
				mirrors = append(mirrors, describe(h, r))
			case erasure.Off:
				off = append(off, h.GetName())
			}
		}
	}
	if len(mirrors) > 0 {
		env.Warn("these mirrors keep their version until they move on, and a new directory that needs it stays empty:%s", indented(mirrors))
	}
	if len(off) > 0 {
		env.Warn("no answer from %s: a mirror there may still run one of these versions", cli.Some(slices.Compact(off)))
	}
}

// sign asks the user, and publishes the new items.
func sign(ctx context.Context, env *cli.Env, admin *signing.Admin, p *plan, yes bool) error {
	question := fmt.Sprintf("erase %s on all hosts", api.Counted(p.versions, "version"))
	if p.versions == 0 {
		question = "have all hosts rewrite their stores"
	}
	if err := env.Confirm(yes, question); err != nil {
		return err
	}
	published, err := admin.PublishOrders(ctx, env, p.hlc, p.newItems)
	return withRepeatHint(err, published)
}

// withRepeatHint adds to an error that an order is in force, if one was published.
func withRepeatHint(err error, published bool) error {
	if err == nil || !published {
		return err
	}
	return api.ErrorOf(err).WithHint("the erasure has begun, and continues; repeat the command to complete and confirm it")
}
