//go:build linux && !client

package statuscmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// Peers returns the command `syncagent peers`, which is also the old name of `syncagent hosts --connections`.
func Peers(env *cli.Env) *cobra.Command {
	o := hostsOptions{connections: true}
	cmd := &cobra.Command{
		Use:        "peers [pause|resume]",
		SuggestFor: []string{"neighbours"},
		Short:      "Pause and resume the connections to other agents",
		Long: `Pause and resume the connections to other agents. Without pause or resume, list them, as
"syncagent hosts --connections" does.`,
		Args: cli.OnlyCommands,
		RunE: cli.RunWith(env, runHosts, &o),
	}
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "on a terminal, also print IDs, addresses and more")
	return cmd
}
