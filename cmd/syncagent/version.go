package main

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// version is set by the linker; a plain `go install` leaves it to the build information.
var version = ""

// versionCommand returns the command `syncagent version`.
func versionCommand(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "version",
		Short: "Print the version",
		RunE:  cli.Run(env, runVersion),
	}
}

func runVersion(_ context.Context, env *cli.Env, _ []string) error {
	env.ShowVersion()
	return nil
}
