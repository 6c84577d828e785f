package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Edit returns the command `syncagent acl edit`.
func Edit(env *cli.Env) *cobra.Command {
	var o policyedit.ApplyOptions
	cmd := &cobra.Command{
		Use:   "edit",
		Short: "Change the policy in an editor",
		Long: `Open the policy in force in $VISUAL, $EDITOR or vi, and apply the result as "syncagent acl apply"
does. If it is refused, or somebody else has changed the policy meanwhile, nothing is written, and
the error names a file with your text.`,
		Example:     `  syncagent acl edit`,
		Annotations: cli.Manual("policy.md#change-the-policy"),
		RunE:        cli.RunWith(env, policyedit.Edit, &o),
	}
	o.AddFlags(cmd)
	return cmd
}
