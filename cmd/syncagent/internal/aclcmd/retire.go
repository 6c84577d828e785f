package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
)

// Retire returns the command `syncagent acl retire`.
func Retire(env *cli.Env) *cobra.Command {
	var o policyedit.RetireOptions
	cmd := &cobra.Command{
		Use:        "retire KEY|NAME",
		SuggestFor: []string{"remove", "delete", "del", "rm", "forget", "evict", "kick"},
		Short:      "Remove a host whose key is destroyed, and keep what it wrote",
		Long: `Remove a host that was wiped, or end an invitation. It loses all permissions, and what it wrote
stays. If anyone may still have the key, use "syncagent acl revoke": they could backdate writes.`,
		Example: `  # Remove a host that is gone
  syncagent acl retire web3

  # End an invitation; its hosts stay
  syncagent acl retire invite-hosts`,
		RunE: cli.RunWith(env, policyedit.Retire, &o),
	}
	cmd.Flags().StringVar(&o.At, "at", "", "keep only what it wrote up to the time `T` (default: now)")
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	o.Loss.AddFlags(cmd)
	return cmd
}
