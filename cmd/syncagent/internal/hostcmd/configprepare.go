//go:build linux && !client

package hostcmd

import (
	"context"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/safepath"
)

// ConfigPrepare returns the command `syncagent config prepare`.
func ConfigPrepare(env *cli.Env) *cobra.Command {
	return &cobra.Command{
		Use:   "prepare",
		Short: "Run the setup steps that need root before the agent starts",
		Long: `Let the user syncagent read the configuration and the invitation file, and generate an identity if
an invited host has none. The agent's unit runs this as root before each start and reload.`,
		Example: `  syncagent config prepare`,
		RunE:    cli.Run(env, runConfigPrepare),
	}
}

func runConfigPrepare(_ context.Context, env *cli.Env, _ []string) error {
	shareConfig(env)
	cfg, err := env.LoadConfig(nil)
	if err != nil {
		env.Warn("%v", err)
		return nil
	}
	if cfg.Network == "" && len(cfg.Bootstrap) == 0 && len(safepath.Existing(cfg.IdentityFile())) == 0 {
		return api.Errorf(api.CodeNotFound, "%s names no network, so no agent starts", cfg.File).WithHint(hintNoNetwork)
	}
	made, err := cfg.MakeIdentity()
	switch {
	case err != nil:
		env.Warn("%v", err)
	case made && cfg.HasStore():
		env.Warn("%s was missing, so this host joins again with a new identity; retire the old one with `syncagent acl retire`", cfg.IdentityFile())
	case made:
		env.Note("made %s", cfg.IdentityFile())
	}
	return nil
}

const hintNoNetwork = "`syncagent init --fleet` writes one file for all hosts, and `syncagent join TOKEN` joins a network that exists"

// shareConfig lets the agent's user read the configuration, which root may just have replaced by a private file.
func shareConfig(env *cli.Env) {
	if err := systemd.Agent.Share(config.Find(env.ConfigFile)); err != nil {
		env.Warn("%v", err)
	}
}
