//go:build linux && !client

package hostcmd

import (
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/containers"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/shell"
)

type configCheckOptions struct{ strict bool }

// ConfigCheck returns the command `syncagent config check`.
func ConfigCheck(env *cli.Env) *cobra.Command {
	var o configCheckOptions
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check the configuration and list all errors",
		Long: `Validate the configuration, and list all errors at once. Warn of anything that would keep the agent
from starting, joining or writing its files.`,
		Example: `  # On a build machine, before you ship the file
  syncagent config check --config syncagent.yaml

  # On the host itself, where the warnings count as errors
  syncagent config check --strict`,
		RunE: cli.RunWith(env, runConfigCheck, &o),
	}
	cmd.Flags().BoolVar(&o.strict, "strict", false, "fail if the agent of this host could not start, be admitted or write its files")
	return cmd
}

func runConfigCheck(ctx context.Context, env *cli.Env, _ []string, o configCheckOptions) error {
	client, err := env.ClientFile()
	if err != nil {
		return err
	}
	if client != nil {
		return checkClientFile(env)
	}
	cfg, err := env.CheckConfig()
	if err != nil {
		return err
	}
	if err := cfg.CheckPlaceholders(nil); err != nil {
		return err
	}
	unreadable, err := systemd.Agent.Unreadable(ctx, &cfg)
	if err != nil {
		return err
	}
	for _, warning := range config.Warnings(cfg.File) {
		env.Warn("%s: %s", cfg.File, warning)
	}
	containers.Warn(env, containers.InConfig(&cfg))
	obstacles := append(cfg.Obstacles(time.Now()), refusals(ctx, env, &cfg)...)
	obstacles = append(obstacles, systemd.Agent.Unwritable(ctx, &cfg, ownName(&cfg))...)
	if o.strict && len(obstacles) > 0 {
		return api.Errorf(api.CodeBadConfig, "%s: %s", cfg.File, strings.Join(obstacles, "\n  "))
	}
	for _, obstacle := range obstacles {
		env.Warn("%s", obstacle)
	}
	if file := cfg.ExposedInvitation(); file != "" {
		env.Warn("every user can read the invitation, and add hosts with it: chmod o-r %s", shell.Quote(file))
	}
	result := map[string]any{"file": cfg.File, "ok": true}
	if len(obstacles) > 0 {
		result["obstacles"] = obstacles
	}
	env.Show(result, func() {
		env.Passed("%s: ok", cfg.File)
		for _, stray := range env.IneffectiveVariables() {
			env.Note("%s", stray)
		}
		for _, part := range append(cfg.MissingParts(), unreadable...) {
			env.Note("closed until this is fixed: %s", part)
		}
	})
	return nil
}

// checkClientFile checks the servers and reads the keys, as every command does before it connects.
func checkClientFile(env *cli.Env) error {
	if _, err := env.Dial(); err != nil {
		return err
	}
	env.Show(map[string]any{"file": env.ConfigFile, "ok": true}, func() { env.Passed("%s: ok", env.ConfigFile) })
	return nil
}

// ownName returns what {self} stands for, as far as the files of this host show.
func ownName(cfg *config.Config) string {
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil {
		return selfpath.Word
	}
	return configuredName(*cfg, record.KeyOf(key))
}

// refusals returns why the agent of a configuration is not in the network, if it runs. Only other hosts know of a withdrawn invitation.
func refusals(ctx context.Context, env *cli.Env, cfg *config.Config) (reasons []string) {
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil {
		return nil
	}
	local := &cli.Env{Program: env.Program, Socket: cfg.API.Socket}
	status, err := cli.Ask(ctx, local, local.Agent().Agent.Status, &apiv1.StatusRequest{})
	if err != nil || status.GetPeerId() != record.KeyOf(key).String() {
		return nil
	}
	for _, a := range status.GetAlarms() {
		switch a.GetCode() {
		case alarmcode.NoPolicy, alarmcode.NoMember, alarmcode.Invitation, alarmcode.Refused, alarmcode.PeerUnknown, alarmcode.Copied:
			reasons = append(reasons, "the running agent has the alarm "+a.GetCode()+": "+a.GetMessage())
		}
	}
	if status.GetNotSynced() && len(reasons) == 0 {
		reasons = append(reasons, "the running agent has not finished its first sync: "+strings.Join(status.GetJoining(), "; "))
	}
	return reasons
}
