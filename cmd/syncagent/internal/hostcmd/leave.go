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

// Leave returns the command `syncagent leave`.
func Leave(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "leave",
		SuggestFor: []string{"drain", "decommission"},
		Short:      "Hand over this host's writes before it goes",
		Long: `Wait until other hosts hold every value that this host wrote, for a minute or for --timeout.
An invited host then frees its place, and --wait all no longer waits for it. Exit code 0 means
that other hosts have confirmed both. Stop the programs that write here first, and the agent
afterwards.

Every stop of the agent does the same for its last writes, but waits only three seconds. The
host stays a member, and takes its place again when its agent starts. To remove a host, use
` + "`syncagent acl retire`.",
		RunE: cli.Run(env, runLeave),
	}
}

func runLeave(ctx context.Context, env *cli.Env, _ []string) error {
	timeout := cmp.Or(env.Timeout, time.Minute)
	r, err := cli.AskWithin(ctx, timeout+cli.ShortTimeout, env.Agent().Membership.Leave, &apiv1.LeaveRequest{Timeout: durationpb.New(timeout)})
	if err != nil {
		return err
	}
	if r.GetPrivate() > 0 {
		env.Warn("no other host may read %d of the values that this host wrote: they go with it", r.GetPrivate())
	}
	env.Show(cli.MessageJSON(r), func() {
		env.Note("other hosts hold the values of this host that they may read: %d", r.GetHandedOver())
		if r.GetInvited() {
			env.Note("its place in the invitation is free")
		}
	})
	return nil
}
