//go:build linux && !client

package hostcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/configs"
)

// ConfigSchema returns the command `syncagent config schema`.
func ConfigSchema(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "schema",
		Short: "Print a JSON Schema of the configuration, for editors",
		Long: `Print a JSON Schema of the configuration file. With it, an editor completes keys, explains them
and marks unknown ones. Only "syncagent config check" knows which settings fit together.

Editors that use yaml-language-server find the schema by a comment in the configuration:

  # yaml-language-server: $schema=syncagent.schema.json`,
		Example:     `  syncagent config schema > syncagent.schema.json`,
		Annotations: cli.Manual("reference.md#configuration"),
		RunE: cli.Run(env, func(_ context.Context, env *cli.Env, _ []string) error {
			_, err := env.Stdout.Write(configs.Schema)
			return err
		}),
	}
}
