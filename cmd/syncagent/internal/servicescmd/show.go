package servicescmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/services"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/servicesedit"
)

// Show returns the command `syncagent services show`.
func Show(env *cli.Env) *cobra.Command {
	var inForce bool
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the services of all groups",
		Long: `Print the file that "syncagent services apply" published last. A value that no admin has signed is
never printed. Two comments at the end tell "services apply" which changes this copy has seen.
"syncagent hosts /syncagent/services" shows which hosts run the file.`,
		Example:     `  syncagent services show > services.yaml`,
		Annotations: cli.Manual("services.md"),
		RunE:        cli.RunWith(env, runShow, &inForce),
	}
	cmd.Flags().BoolVar(&inForce, "in-force", false, "print the last file whose services have worked on this host, or fail if none has; needs root, but no agent")
	return cmd
}

func runShow(ctx context.Context, env *cli.Env, args []string, inForce bool) error {
	if !inForce {
		return servicesedit.Show(ctx, env, args)
	}
	s, err := services.InForce()
	if err != nil {
		return api.Errorf("file", "%w", err).WithHint("run this as root")
	}
	if s == nil {
		return api.Errorf(api.CodeNotFound, "no services file has worked on this host yet").WithHint("syncagent services enable --wait")
	}
	_, err = env.Stdout.Write(s.Text)
	return err
}
