package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
)

// Revoke returns the command `syncagent acl revoke`.
func Revoke(env *cli.Env) *cobra.Command {
	var o policyedit.RevokeOptions
	cmd := &cobra.Command{
		Use:   "revoke KEY|NAME",
		Short: "Lock out a compromised key, and keep or void what it wrote",
		Long: `Lock out a compromised key, permanently, and retire the invitations by which its host could return.
Its values stay until you review or drop them: a terminal asks, and a script without a flag exits
with 8. Revoking an invitation removes its hosts: a script then needs --keep-all or --drop.`,
		Example: `  # Lock out a leaked key, and change no file
  syncagent acl revoke deploy --keep-all

  # Keep only the versions that you have reviewed
  syncagent acl revoke web3 --since 3650d > written
  $EDITOR written
  syncagent acl revoke web3 --keep written

  # See what would be lost if all that it wrote became void
  syncagent acl revoke web3 --drop --dry-run`,
		RunE: cli.RunWith(env, policyedit.Revoke, &o),
	}
	cmd.Flags().StringVar(&o.Since, "since", "", "only list what the key wrote since `T`")
	cmd.Flags().StringVar(&o.KeepFile, "keep", "", "keep the versions listed in `FILE`, one per line")
	cmd.Flags().BoolVar(&o.KeepAll, "keep-all", false, "keep what the key has written so far, so that its files stay")
	cmd.Flags().BoolVar(&o.Drop, "drop", false, "void all that the key wrote, also if it is revoked already; files change on all hosts at once")
	cmd.Flags().BoolVarP(&o.Yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVarP(&o.DryRun, "dry-run", "n", false, "only list the hosts and values that would be lost")
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	cmd.MarkFlagsMutuallyExclusive("since", "keep", "keep-all", "drop")
	return cmd
}
