package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Pending returns the command `syncagent acl pending`.
func Pending(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "pending",
		SuggestFor: []string{"waiting", "requests"},
		Short:      "List the hosts that are waiting for admission",
		Long: `List the hosts that ran "syncagent join" and have tried to connect in the last few minutes.

Anyone who can reach a member can appear here, under any name. If you do not trust the network,
compare the key with the output of "syncagent id" on the host.`,
		Example:     `  syncagent acl pending`,
		Annotations: cli.Manual("joining.md#admit-hosts-one-by-one"),
		RunE:        cli.Run(env, policyedit.Pending),
	}
}
