package aclcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// ACL returns the command `syncagent acl`.
func ACL() *cobra.Command {
	return &cobra.Command{
		Use:        "acl",
		SuggestFor: []string{"policy", "access", "permissions", "users", "grant"},
		Short:      "Add and remove hosts, and manage who may read and write what",
		Long:       `Add and remove hosts, and manage who may read and write what. One signed text, the policy, says both.`,
		Example: `  # Change the policy
  syncagent acl edit`,
		Annotations: cli.Manual("policy.md"),
	}
}
