//go:build linux && !client

package statuscmd

import (
	"context"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// PeersPause returns the command `syncagent peers pause`.
func PeersPause(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "pause",
		Short: "Close all connections to other agents and refuse new ones until resume or a restart",
		RunE:  cli.Run(env, runPeersPause),
	}
}

func runPeersPause(ctx context.Context, env *cli.Env, _ []string) error {
	_, err := cli.Ask(ctx, env, env.Agent().Agent.PausePeers, &apiv1.PausePeersRequest{})
	if err == nil {
		env.Note("paused all connections to other agents until `syncagent peers resume`")
	}
	return err
}
