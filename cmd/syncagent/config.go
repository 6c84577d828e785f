package main

import (
	"errors"
	"io/fs"

	"github.com/spf13/cobra"

	"syncagent/agent/config"
)

// loadConfig reads the configuration that --config or its defaults name.
func (c *cli) loadConfig(overrides map[string]string) (config.Config, error) {
	return config.Load(config.Find(c.configFile), overrides)
}

// optionalConfig is loadConfig for commands that also work on a host without a configuration, which may still see the socket of an agent.
// There it returns the defaults. A file that --config names has to exist.
func (c *cli) optionalConfig() (config.Config, error) {
	cfg, err := c.loadConfig(nil)
	if errors.Is(err, fs.ErrNotExist) && c.configFile == "" {
		return config.Default(), nil
	}
	return cfg, err
}

var _ = command("", "setup", nil, func(_ *cli, cmd *cobra.Command, _ *none) {
	cmd.Use = "config"
	cmd.Short = "Check or show the configuration"
})
