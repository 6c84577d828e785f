//go:build linux && !client

package statuscmd

import (
	"context"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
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
		Example:     `  syncagent peers -l`,
		Annotations: cli.Manual("runbooks.md#freeze-and-thaw-all-hosts"),
		Args:        cli.OnlyCommands,
		RunE:        cli.RunWith(env, runHosts, &o),
	}
	cmd.Flags().BoolVarP(&o.long, "long", "l", false, "on a terminal, also print IDs, addresses and more")
	return cmd
}

// PeersPause returns the command `syncagent peers pause`.
func PeersPause(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "pause",
		Short:       "Close all connections to other agents and refuse new ones until resume or a restart",
		Example:     `  syncagent peers pause`,
		Annotations: cli.Manual("runbooks.md#freeze-and-thaw-all-hosts"),
		RunE:        cli.Run(env, runPeersPause),
	}
}

func runPeersPause(ctx context.Context, env *cli.Env, _ []string) error {
	_, err := cli.Ask(ctx, env, env.Agent().Agent.PausePeers, &apiv1.PausePeersRequest{})
	if err == nil {
		env.Note("paused all connections to other agents until `syncagent peers resume`")
	}
	return err
}

// PeersResume returns the command `syncagent peers resume`.
func PeersResume(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "resume",
		Short:       "Reconnect to other agents after a pause",
		Example:     `  syncagent peers resume`,
		Annotations: cli.Manual("runbooks.md#freeze-and-thaw-all-hosts"),
		RunE:        cli.Run(env, runPeersResume),
	}
}

func runPeersResume(ctx context.Context, env *cli.Env, _ []string) error {
	_, err := cli.Ask(ctx, env, env.Agent().Agent.ResumePeers, &apiv1.ResumePeersRequest{})
	return err
}
