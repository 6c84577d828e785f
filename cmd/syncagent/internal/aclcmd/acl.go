package aclcmd

import "github.com/spf13/cobra"

// DefaultGroup is the group that the first policy of a network has, and that admit uses unless told otherwise.
const DefaultGroup = "@hosts"

// ACL returns the command `syncagent acl`.
func ACL() *cobra.Command {
	return &cobra.Command{
		Use:        "acl",
		SuggestFor: []string{"policy", "access", "permissions", "users", "grant"},
		Short:      "Add and remove hosts, and manage who may read and write what",
	}
}
