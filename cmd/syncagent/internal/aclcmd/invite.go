package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
)

// Invite returns the command `syncagent acl invite`.
func Invite(env *cli.Env) *cobra.Command {
	var o policyedit.InviteOptions
	cmd := &cobra.Command{
		Use:   "invite [@GROUP]",
		Short: "Let new hosts join without an admin",
		Long: `Print an invitation, with which new hosts join a group without an admin. It is a secret: anyone who
has it can add hosts until it expires. Without @GROUP, list the invitations.`,
		Example: `  # For servers that stay members until you retire them
  syncagent acl invite @hosts --permanent --until 365d > invitation

  # For an autoscaling group, whose hosts are retired after a week offline
  syncagent acl invite @hosts --until 90d --hosts 200 --away 7d > invitation

  # List the invitations
  syncagent acl invite`,
		RunE: cli.RunWith(env, policyedit.Invite, &o),
	}
	cmd.Flags().StringVar(&o.Until, "until", "30d", "admit hosts until `T`, a date or a duration")
	cmd.Flags().IntVar(&o.Hosts, "hosts", 1000, "admit at most `N` hosts at a time")
	cmd.Flags().StringVar(&o.Away, "away", "30d", "retire a host that has been offline for `D`, in days")
	cmd.Flags().BoolVar(&o.Permanent, "permanent", false, "keep its hosts until you retire them, however long they are offline")
	cmd.MarkFlagsMutuallyExclusive("away", "permanent")
	signing.AddPeerFlag(cmd, &o.Peers)
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	return cmd
}
