// Package commands has the command tree, and the commands that are about the program itself: completion, manpage and version.
package commands

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/aclcmd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/datacmd"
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

// builder makes a command with its flags, and all commands below it.
type builder = func(*cli.Env) *cobra.Command

// builders has commands by their names.
type builders map[string]builder

// top adds a section to the root. It builds only the commands that env needs, because all of them would take a tenth of a short run.
func top(env *cli.Env, root *cobra.Command, id, title string, all builders) {
	var needed []*cobra.Command
	for name, build := range all {
		if env.Needs(name) {
			needed = append(needed, build(env))
		}
	}
	section(root, id, title, needed...)
}

// nest returns the builder of parent with subcommands.
func nest(parent builder, subcommands ...builder) builder {
	return func(env *cli.Env) *cobra.Command {
		cmd := parent(env)
		for _, build := range subcommands {
			cmd.AddCommand(build(env))
		}
		return cmd
	}
}

// importCommand returns the builder of `syncagent import`.
func importCommand(push datacmd.Push) builder {
	return func(env *cli.Env) *cobra.Command { return datacmd.Import(env, push) }
}
