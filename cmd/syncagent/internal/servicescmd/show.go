package servicescmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
)

// Show returns the command `syncagent services show`.
func Show(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print the services of all groups",
		Long: `Print the file that "syncagent services apply" published last. A value that no admin has signed is
never printed. Two comments at the end tell "services apply" which changes this copy has seen.
"syncagent hosts /syncagent/services" shows which hosts run the file.`,
		Example:     `  syncagent services show > services.yaml`,
		Annotations: cli.Manual("services.md"),
		RunE:        cli.Run(env, servicesedit.Show),
	}
}
