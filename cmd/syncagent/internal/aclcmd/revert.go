package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
	"syncagent/cmd/syncagent/internal/signing"
)

// Revert returns the command `syncagent acl revert`.
func Revert(env *cli.Env) *cobra.Command {
	var o policyedit.ApplyOptions
	cmd := &cobra.Command{
		Use:   "revert SERIAL",
		Short: "Roll back to an earlier policy",
		Long: `Roll back to an earlier policy, which "syncagent acl log" lists. It gets a new serial. Revoked and
retired keys stay out, ended invitations stay ended, and kept versions stay.`,
		Example:     `  syncagent acl revert 7`,
		Annotations: cli.Manual("policy.md#roll-back-a-policy-change"),
		RunE:        cli.RunWith(env, policyedit.Revert, &o),
	}
	signing.AddAdminKeyFlag(cmd, &o.AdminKey)
	o.Loss.AddFlags(cmd)
	return cmd
}
