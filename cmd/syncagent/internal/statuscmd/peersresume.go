//go:build linux && !client

package statuscmd

import (
	"context"

	"github.com/spf13/cobra"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// PeersResume returns the command `syncagent peers resume`.
func PeersResume(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "resume",
		Short: "Connect to other agents again",
		RunE:  cli.Run(env, runPeersResume),
	}
}

func runPeersResume(ctx context.Context, env *cli.Env, _ []string) error {
	_, err := cli.Ask(ctx, env, env.Agent().Agent.ResumePeers, &apiv1.ResumePeersRequest{})
	return err
}
