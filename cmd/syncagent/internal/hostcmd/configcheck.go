//go:build linux && !client

package hostcmd

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/systemd"
)

// ConfigCheck returns the command `syncagent config check`.
func ConfigCheck(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "check",
		Short: "Check the configuration and list all errors",
		Long: `Check the configuration and list all errors at once, including those in the files of
triggers_dir. Run it as a user who can read these files. The agent itself skips invalid
trigger files and raises an alarm.

Missing files and addresses of the API are reported on standard error. They are not errors:
the agent starts without that part. Settings of mirrors and templates that have no effect
get a warning.

Run as root on a host with the service, it also checks that the user syncagent can read the
files. An unreadable configuration or trigger is an error; other files count as missing.`,
		RunE: cli.Run(env, runConfigCheck),
	}
}

func runConfigCheck(ctx context.Context, env *cli.Env, _ []string) error {
	cfg, err := config.Check(config.Find(env.ConfigFile))
	if bad, ok := errors.AsType[*api.Error](err); ok {
		if _, rest, ok := strings.Cut(bad.Hint, " tests it; "); ok { // before that it names this command
			err = bad.WithHint("%s", rest)
		}
	}
	if err != nil {
		return err
	}
	unreadable, err := systemd.Agent.Unreadable(ctx, &cfg)
	if err != nil {
		return err
	}
	for _, warning := range config.Warnings(cfg.File) {
		env.Warn("%s: %s", cfg.File, warning)
	}
	env.Show(map[string]any{"file": cfg.File, "ok": true}, func() {
		env.Passed("%s: ok", cfg.File)
		if cfg.Network == "" {
			env.Note("it names no network: an agent cannot start with it")
		}
		for _, stray := range env.IneffectiveVariables() {
			env.Note("%s", stray)
		}
		for _, part := range append(cfg.MissingParts(), unreadable...) {
			env.Note("closed until this is fixed: %s", part)
		}
	})
	return nil
}
