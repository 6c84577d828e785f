package commands

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// versionCommand returns the command `syncagent version`.
func versionCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:         "version",
		Short:       "Print the version",
		Example:     `  syncagent version`,
		Annotations: cli.Manual("install.md#upgrade"),
		RunE:        cli.Run(env, runVersion),
	}
}

func runVersion(_ context.Context, env *cli.Env, _ []string) error {
	env.ShowVersion()
	return nil
}
