package servicescmd

import (
	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
)

// Edit returns the command `syncagent services edit`.
func Edit(env *cli.Env) *cobra.Command {
	var o servicesedit.Options
	cmd := &cobra.Command{
		Use:   "edit",
		Short: "Change the services of all groups in an editor",
		Long: `Open the services file in $VISUAL, $EDITOR or vi, and publish the result as "syncagent services
apply" does. If it is refused, or somebody else has published a file meanwhile, nothing is written,
and the error names a file with your text.`,
		Example:     `  syncagent services edit --wait all`,
		Annotations: cli.Manual("services.md#add-an-entry"),
		RunE:        cli.RunWith(env, servicesedit.Edit, &o),
	}
	o.AddFlags(cmd)
	return cmd
}
