//go:build !linux || client

package commands

import (
	"strings"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/datacmd"
	"syncagent/cmd/syncagent/internal/deploycmd"
	"syncagent/cmd/syncagent/internal/erasecmd"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/statuscmd"
	"syncagent/cmd/syncagent/internal/valuecmd"
)

// ofHosts are the commands that only the program for Linux has.
var ofHosts = strings.Fields(`agent apply backup cert compact doctor init join leave mirror peers plan playground registrations reload
	render restore-backup rollout save services status`)

// Add builds the command tree of the client.
func Add(env *cli.Env, root *cobra.Command) {
	root.Long = "This program is only a client: name an agent with --server or --config. These commands need the\nprogram for Linux: " +
		strings.Join(ofHosts, ", ") + ".\n\n" + root.Long
	root.Example = "  syncagent ls /conf --server https://web1:7426 --ca ca.crt --key-file me.key"
	root.Annotations = cli.Manual("remote.md")
	top(env, root, "data", "Read and write:", builders{
		"put":     valuecmd.Put,
		"get":     valuecmd.Get,
		"ls":      valuecmd.Ls,
		"rm":      valuecmd.Rm,
		"edit":    valuecmd.Edit,
		"cp":      valuecmd.Cp,
		"mv":      valuecmd.Mv,
		"diff":    valuecmd.Diff,
		"watch":   valuecmd.Watch,
		"log":     deploycmd.Log,
		"undo":    deploycmd.Undo,
		"history": valuecmd.History,
		"restore": valuecmd.Restore,
		"erase":   erasecmd.Erase,
		"import":  importCommand(nil),
		"export":  datacmd.Export,
	})
	top(env, root, "setup", "Hosts and rights:", builders{
		"hosts":  statuscmd.Hosts,
		"acl":    aclCommand,
		"config": configCommand,
		"id": nest(hostcmd.ID,
			hostcmd.IDNew,
		),
	})
	top(env, root, cli.RareSection, "Less often:", builders{
		"batch":      valuecmd.Batch,
		"token":      hostcmd.Token,
		"completion": completionCommand,
		"manpage":    manpageCommand,
		"version":    versionCommand,
	})
	root.SetHelpCommandGroupID(cli.RareSection)
	addOfHosts(root, ofHosts...)
}

// configCommand returns the part of `syncagent config` that a client has.
func configCommand(env *cli.Env) *cobra.Command {
	config := nest(hostcmd.Config, hostcmd.ConfigClient)(env)
	config.Short, config.Example = "Make a client file", ""
	addOfHosts(config, "check", "prepare", "schema", "show")
	return config
}

// addOfHosts adds commands that only say where to find them.
func addOfHosts(parent *cobra.Command, names ...string) {
	for _, name := range names {
		parent.AddCommand(&cobra.Command{
			Use: name, Short: "This command needs the program for Linux", Hidden: true, DisableFlagParsing: true, Args: cobra.ArbitraryArgs,
			RunE: func(cmd *cobra.Command, _ []string) error { return cli.NeedsLinux(cmd.CommandPath()) },
		})
	}
}
