package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/policyedit"
)

// Diff returns the command `syncagent acl diff`.
func Diff(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "diff FILE",
		Short: "Show what a policy file would change: permissions and values",
		Long: `Compare a policy file with the policy in force. The output lists

  > <   lines that the policy would gain or lose
  + -   permissions that an identity would gain or lose at a prefix
  =     permissions that stay below a prefix where others are lost
  ~ !   paths on this agent that would show another version, or lose their value`,
		Example:     `  syncagent acl diff policy.txt`,
		Annotations: cli.Manual("policy.md#change-the-policy"),
		RunE:        cli.Run(env, policyedit.Diff),
	}
}
