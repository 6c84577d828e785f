//go:build linux && !client

package hostcmd

import (
	"context"
	"fmt"

	"github.com/goccy/go-yaml"
	"github.com/spf13/cobra"

	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
)

type configShowOptions struct{ origin bool }

// ConfigShow returns the command `syncagent config show`.
func ConfigShow(env *cli.Env) *cobra.Command {
	var o configShowOptions
	cmd := &cobra.Command{
		Use:   "show",
		Short: "Print the effective settings and their origin",
		Long: `Print the effective settings: environment variables override the file, and the file overrides the
defaults. The environment is that of this command; the agent's may differ.`,
		Example:     `  syncagent config show --origin`,
		Annotations: cli.Manual("reference.md#configuration"),
		RunE:        cli.RunWith(env, runConfigShow, &o),
	}
	cmd.Flags().BoolVar(&o.origin, "origin", false, "print where each setting comes from")
	return cmd
}

func runConfigShow(_ context.Context, env *cli.Env, _ []string, o configShowOptions) error {
	if err := env.CheckNoClientFile(); err != nil {
		return err
	}
	if o.origin {
		settings, err := config.Settings(config.Find(env.ConfigFile))
		cli.ShowTable(env, settings, func(s config.Setting) any { return settingJSON(s) }, []string{"SETTING", "VALUE", "SET BY"},
			func(s config.Setting) []string { return []string{s.Key, s.Value, s.Origin} })
		return err
	}
	cfg, err := env.LoadConfig(nil)
	if err != nil {
		return err
	}
	form := yaml.IndentSequence(true)
	if env.JSON() {
		form = yaml.JSON()
	}
	text, err := yaml.MarshalWithOptions(cfg.WithoutSecrets(), form)
	if err != nil {
		return fmt.Errorf("show configuration: %w", err)
	}
	if !env.JSON() {
		fmt.Fprintf(env.Stdout, "# %s\n", cfg.File)
	}
	_, err = env.Stdout.Write(text)
	return err
}

// settingJSON is one line of config show --origin for programs.
type settingJSON struct {
	Key    string `json:"key"`
	Value  string `json:"value"` // as YAML
	Origin string `json:"origin"`
}
