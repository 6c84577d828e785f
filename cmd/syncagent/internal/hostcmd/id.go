package hostcmd

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
)

// ID returns the command `syncagent id`.
func ID(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:        "id",
		SuggestFor: []string{"whoami", "identity"},
		Short:      "Print the identity and addresses of this agent",
		Long: `Print the identity of this agent and the addresses on which it listens, or those of the configuration
if it does not run. An invited host prints its full name in the policy, which {self} stands for.`,
		Example:     `  syncagent id`,
		Annotations: cli.Manual("keys.md#which-key-is-which"),
		RunE:        cli.Run(env, runID),
	}
}

func runID(ctx context.Context, env *cli.Env, _ []string) error {
	id, err := cli.Ask(ctx, env, env.Agent().Agent.ID, &apiv1.IDRequest{})
	if e := api.ErrorOf(err); e != nil && e.Code == api.CodeUnreachable {
		id, err = configuredID(env, err)
	}
	if err != nil {
		return err
	}
	env.Show(cli.MessageJSON(id), func() {
		fmt.Fprintf(env.Stdout, "%s %s\n", id.GetName(), id.GetPeerId())
		for _, a := range id.GetAddrs() {
			fmt.Fprintf(env.Stdout, "  %s\n", a)
		}
	})
	return nil
}
