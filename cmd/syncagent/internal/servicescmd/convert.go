package servicescmd

import (
	"context"
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
)

// Convert returns the command `syncagent services convert`.
func Convert(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "convert",
		Short: "Convert the .env files of this host's services to YAML",
		Long: `Convert the .env files in which releases up to 0.9.0 stored services to YAML in /etc/syncagent/services.
No service restarts. The packages run this command at an upgrade.`,
		Example:     `  syncagent services convert`,
		Annotations: cli.Manual("services.md#list-and-change-services"),
		RunE:        cli.Run(env, runConvert),
	}
}

func runConvert(ctx context.Context, env *cli.Env, _ []string) error {
	converted, err := unit.Convert(ctx)
	for _, s := range converted {
		env.Note("%s has its settings in %s", s.Unit(), s.File())
	}
	if errors.Is(err, fs.ErrPermission) {
		return api.Errorf("file", "%v", err).WithHint("run this as root")
	}
	if err != nil {
		return api.Errorf("partly", "some services keep their files: %v", err).WithHint("correct that, and run `syncagent services convert`")
	}
	return nil
}
