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
	"syncagent/internal/unary"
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
		Long: `Drain this host before you wipe it: wait until other hosts have the policy and every value that is
stored here, or exit with 7. Stop local writers first, and the agent afterwards.`,
		Example: `  syncagent leave --timeout 5m`,
		RunE:    cli.RunWith(env, runLeave, &o),
	}
	cmd.Flags().BoolVar(&o.drop, "drop", false, "leave even if values or the policy may be on no other host")
	return cmd
}

func runLeave(ctx context.Context, env *cli.Env, _ []string, o leaveOptions) error {
	timeout := cmp.Or(env.Timeout, time.Minute)
	request := &apiv1.LeaveRequest{Timeout: durationpb.New(timeout), Drop: o.drop}
	r, err := unary.Call(ctx, timeout+cli.ShortTimeout, env.Agent().Membership.Leave, request)
	if err != nil {
		return err
	}
	if r.GetPrivate() > 0 {
		env.Warn("no other host may read %d of the values and deletes of this host: they go with it", r.GetPrivate())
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
