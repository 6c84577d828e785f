package hostcmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
)

// Config returns the command `syncagent config`.
func Config(*cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "config",
		Short: "Check or show the configuration, or make a client file",
		Example: `  # After an edit of syncagent.yaml
  syncagent config check && syncagent reload`,
		Annotations: cli.Manual("reference.md#configuration"),
	}
}
