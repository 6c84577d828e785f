//go:build linux && !client

package hostcmd

import (
	"cmp"
	"context"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/types/known/durationpb"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

type leaveOptions struct {
	drop bool
}

// Leave returns the command `syncagent leave`.
func Leave(env *cli.Env) *cobra.Command {
	var o leaveOptions
	cmd := &cobra.Command{
		Use:        "leave",
		SuggestFor: []string{"drain", "decommission"},
		Short:      "Hand over this host's values before you decommission it",
		Long: `Drain this host before you decommission or wipe it. The command waits until the remaining hosts
have the policy and every value that is stored here, for up to a minute or --timeout. An invited
host then frees its place, and --wait all no longer waits for it. Exit code 0 means that other
hosts have confirmed all of this. Stop local writers first, and the agent afterwards.

The exit code is 7 if no other host may read a value, or if all its readers are offline, behind or
also leaving. --drop accepts the loss of these values.

In the remaining time, the host compacts its writes, which no other host can do for it. That
does not affect the exit code.

After a successful leave, this host does not count as a replica until its agent restarts.

A normal shutdown also hands over the latest writes, but waits only three seconds. The host stays
a member, and takes its place again when its agent starts. To remove it permanently, use
` + "`syncagent acl retire`.",
		RunE: cli.RunWith(env, runLeave, &o),
	}
	cmd.Flags().BoolVar(&o.drop, "drop", false, "leave even if values or the policy may be on no other host")
	return cmd
}

func runLeave(ctx context.Context, env *cli.Env, _ []string, o leaveOptions) error {
	timeout := cmp.Or(env.Timeout, time.Minute)
	request := &apiv1.LeaveRequest{Timeout: durationpb.New(timeout), Drop: o.drop}
	r, err := cli.AskWithin(ctx, timeout+cli.ShortTimeout, env.Agent().Membership.Leave, request)
	if err != nil {
		return err
	}
	if r.GetPrivate() > 0 {
		env.Warn("no other host may read %d of the values of this host: they go with it", r.GetPrivate())
	}
	if r.GetUnconfirmed() > 0 {
		env.Warn("no other host has confirmed %d of the values of this host: they may go with it", r.GetUnconfirmed())
	}
	if r.GetPolicyUnconfirmed() {
		env.Warn("no host that stays has confirmed the policy of this host")
	}
	env.Show(cli.MessageJSON(r), func() {
		env.Note("other hosts hold the values of this host that they may read: %d", cmp.Or(r.GetConfirmed(), r.GetHandedOver()))
		if r.GetInvited() {
			env.Note("its place in the invitation is free")
		}
	})
	return nil
}
