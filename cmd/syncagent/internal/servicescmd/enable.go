package servicescmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/config"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

// Enable returns the command `syncagent services enable`.
func Enable(env *cli.Env) *cobra.Command {
	var wait bool
	cmd := &cobra.Command{
		Use:   "enable",
		Short: "Let this host follow the services of its groups",
		Long: `Start the agent, and run the services that "syncagent services apply" publishes for this host's groups.
From then on, anyone with an admin key can run commands as root here. Services made by hand stay.`,
		Example:     `  syncagent services enable --wait`,
		Annotations: cli.Manual("services.md"),
		RunE:        cli.RunWith(env, runEnable, &wait),
	}
	cmd.Flags().BoolVar(&wait, "wait", false, cli.WaitForServicesUsage)
	return cmd
}

func runEnable(ctx context.Context, env *cli.Env, _ []string, wait bool) error {
	if err := services.CheckHost(config.Find(env.ConfigFile)); err != nil {
		return err
	}
	return env.EnableServices(ctx, wait)
}

// Disable returns the command `syncagent services disable`.
func Disable(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "disable",
		Short: "Stop following the services of this host's groups",
		Long: `Stop following the services of this host's groups. Existing services keep running, as if you had
created them by hand. Use "syncagent services remove" to remove them.`,
		Example:     `  syncagent services disable`,
		Annotations: cli.Manual("services.md#changes-of-groups-keys-and-local-settings"),
		RunE:        cli.Run(env, runDisable),
	}
}

func runDisable(ctx context.Context, env *cli.Env, _ []string) error {
	if err := services.CheckHost(config.Find(env.ConfigFile)); err != nil {
		return err
	}
	return services.Disable(ctx, env.Services())
}
