//go:build !linux || client

package commands

import (
	"strings"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/datacmd"
	"syncagent/cmd/syncagent/internal/erasecmd"
	"syncagent/cmd/syncagent/internal/hostcmd"
	"syncagent/cmd/syncagent/internal/statuscmd"
	"syncagent/cmd/syncagent/internal/valuecmd"
)

// ofHosts are the commands that only the program for Linux has.
var ofHosts = strings.Fields(`agent apply backup cert compact config doctor init join leave mirror peers plan playground registrations reload
	render restore-backup rollout save services status`)

// Add builds the command tree of the client.
func Add(env *cli.Env, root *cobra.Command) {
	root.Long = "This program is only a client: name an agent with --server. These commands need the program for\nLinux: " +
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
		valuecmd.History(env),
		valuecmd.Restore(env),
		erasecmd.Erase(env),
		datacmd.Import(env, nil),
		datacmd.Export(env),
	)
	section(root, "setup", "Hosts and rights:",
		statuscmd.Hosts(env),
		aclCommand(env),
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
	for _, name := range ofHosts {
		root.AddCommand(&cobra.Command{
			Use: name, Short: "This command needs the program for Linux", Hidden: true, DisableFlagParsing: true, Args: cobra.ArbitraryArgs,
			RunE: needsLinux("syncagent " + name),
		})
	}
}

func needsLinux(what string) cli.RunFunc {
	return func(*cobra.Command, []string) error { return cli.NeedsLinux(what) }
}
