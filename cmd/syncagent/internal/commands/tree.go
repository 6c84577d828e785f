// Package commands has the command tree, and the commands that are about the program itself: completion, manpage and version.
package commands

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/aclcmd"
	"syncagent/cmd/syncagent/internal/cli"
)

// aclCommand returns the command `syncagent acl` with all below it.
func aclCommand(env *cli.Env) *cobra.Command {
	acl := aclcmd.ACL()
	section(acl, "hosts", "Hosts:",
		aclcmd.Pending(env),
		aclcmd.Admit(env),
		aclcmd.Invite(env),
		aclcmd.Retire(env),
		aclcmd.Revoke(env),
		aclcmd.Handover(env),
	)
	section(acl, "policy", "Policy:",
		aclcmd.Show(env),
		aclcmd.Edit(env),
		aclcmd.Can(env),
		aclcmd.Check(env),
		aclcmd.Diff(env),
		aclcmd.Apply(env),
		aclcmd.Log(env),
		aclcmd.Revert(env),
	)
	section(acl, cli.RareSection, "Less often:",
		aclcmd.ImportReplds(env),
	)
	return acl
}

// section adds commands to parent, under a title of their own in its help.
func section(parent *cobra.Command, id, title string, commands ...*cobra.Command) {
	parent.AddGroup(&cobra.Group{ID: id, Title: title})
	for _, cmd := range commands {
		cmd.GroupID = id
	}
	parent.AddCommand(commands...)
}

// nest adds subcommands to parent, and returns it.
func nest(parent *cobra.Command, subcommands ...*cobra.Command) *cobra.Command {
	parent.AddCommand(subcommands...)
	return parent
}
