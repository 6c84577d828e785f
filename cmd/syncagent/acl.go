package main

import "github.com/spf13/cobra"

// defaultGroup is the group that the first policy of a network has, and that admit uses unless told otherwise.
const defaultGroup = "@hosts"

var _ = command("", "setup", nil, func(_ *cli, cmd *cobra.Command, _ *none) {
	cmd.Use = "acl"
	cmd.SuggestFor = []string{"policy", "access", "permissions", "users", "grant"}
	cmd.Short = "Add and remove hosts, and manage who may read and write what"
	cmd.AddGroup(&cobra.Group{ID: "hosts", Title: "Hosts:"}, &cobra.Group{ID: "policy", Title: "Policy:"}, &cobra.Group{ID: rare, Title: "Less often:"})
})

// addAdminKeyFlag lets the user name the file of the key that signs policies and tokens. Empty means the one beside the configuration.
func addAdminKeyFlag(cmd *cobra.Command, file *string) {
	cmd.Flags().StringVar(file, "admin-key", "", "sign with the key in `FILE`")
}
