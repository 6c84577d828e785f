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
	section(root, "data", "Read and write:",
		valuecmd.Put(env),
		valuecmd.Get(env),
		valuecmd.Ls(env),
		valuecmd.Rm(env),
		valuecmd.Edit(env),
		valuecmd.Cp(env),
		valuecmd.Mv(env),
		valuecmd.Diff(env),
		valuecmd.Watch(env),
		deploycmd.Log(env),
		deploycmd.Undo(env),
		valuecmd.History(env),
		valuecmd.Restore(env),
		erasecmd.Erase(env),
		datacmd.Import(env, nil),
		datacmd.Export(env),
	)
	config := nest(hostcmd.Config(), hostcmd.ConfigClient(env))
	config.Short, config.Example = "Make a client file", ""
	addOfHosts(config, "check", "prepare", "schema", "show")
	section(root, "setup", "Hosts and rights:",
		statuscmd.Hosts(env),
		aclCommand(env),
		config,
		nest(hostcmd.ID(env),
			hostcmd.IDNew(env),
		),
	)
	section(root, cli.RareSection, "Less often:",
		valuecmd.Batch(env),
		hostcmd.Token(env),
		completionCommand(env),
		manpageCommand(env),
		versionCommand(env),
	)
	root.SetHelpCommandGroupID(cli.RareSection)
	addOfHosts(root, ofHosts...)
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
