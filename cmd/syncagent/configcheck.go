package main

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/config"
)

var _ = command("config", "", (*cli).runConfigCheck, func(_ *cli, cmd *cobra.Command, _ *none) {
	cmd.Use = "check"
	cmd.Short = "Check the configuration and list all errors"
	cmd.Long = `Check the configuration and list all errors at once, including those in the files of
triggers_dir. Run it as a user who can read these files. The agent itself skips invalid
trigger files and raises an alarm.

Missing files and addresses of the API are reported on standard error. They are not errors:
the agent starts without that part.

Run as root on a host with the service, it also checks that the user syncagent can read the
files. An unreadable configuration or trigger is an error; other files count as missing.`
})

func (c *cli) runConfigCheck(ctx context.Context, _ []string, _ none) error {
	cfg, err := config.Check(config.Find(c.configFile))
	if bad, ok := errors.AsType[*api.Error](err); ok {
		if _, rest, ok := strings.Cut(bad.Hint, " tests it; "); ok { // before that it names this command
			err = bad.WithHint("%s", rest)
		}
	}
	if err != nil {
		return err
	}
	unreadable, err := agentService.unreadable(ctx, &cfg)
	if err != nil {
		return err
	}
	c.show(map[string]any{"file": cfg.File, "ok": true}, func() {
		c.confirmed("%s: ok", cfg.File)
		if cfg.Network == "" {
			c.note("it names no network: an agent cannot start with it")
		}
		for _, stray := range ineffectiveVariables() {
			c.note("%s", stray)
		}
		for _, part := range append(cfg.MissingParts(), unreadable...) {
			c.note("closed until this is fixed: %s", part)
		}
	})
	return nil
}
