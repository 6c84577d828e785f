package servicescmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
)

type followOptions struct{ check, make bool }

// Follow returns the command `syncagent services follow`. Only the unit syncagent-services runs it.
func Follow(env *cli.Env) *cobra.Command {
	var o followOptions
	cmd := &cobra.Command{
		Use:    "follow",
		Short:  "Keep the services of this host equal to those of its groups",
		Hidden: true,
		Args:   cli.Args(0),
		RunE:   cli.RunWith(env, runFollow, &o),
	}
	cmd.Flags().BoolVar(&o.check, "check", false, "verify the mirrored file, and exit")
	cmd.Flags().BoolVar(&o.make, "make", false, "make the services of the mirrored file, and exit")
	return cmd
}

func runFollow(ctx context.Context, env *cli.Env, _ []string, o followOptions) error {
	switch {
	case o.check:
		return services.Check(ctx, env.Services())
	case o.make:
		return services.Make(ctx, env.Services())
	}
	env.BecomeService(ctx)
	log, _, err := agent.NewLogger(env.RawStderr, agent.LogConfig{Level: env.LogLevel(), Format: "auto"})
	if err != nil {
		return err
	}
	client, err := env.Dial()
	if err != nil {
		return err
	}
	defer client.Close()
	// If the host has joined another network since, systemd starts this command again, and it reads the new configuration.
	return env.WhileOnNetwork(ctx, func(ctx context.Context) error { return services.Follow(ctx, env.Services(), client, log) })
}
