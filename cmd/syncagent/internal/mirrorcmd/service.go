package mirrorcmd

import (
	"cmp"
	"errors"
	"path"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/containers"
	"syncagent/internal/text/shell"
	"syncagent/sync/spec"
)

// startService has systemd run a command from now on, whose flags are known to be valid.
func startService(env *cli.Env, f fileFlags, flags spec.Entry, host *hostName, from, to string, target claim) error {
	cmd, name := f.cmd, f.service
	s := unit.Service{Kind: cmd.Name(), Name: name, From: from, To: to}
	if err := unit.CheckName("--service", name); err != nil {
		return err
	}
	if env.Server.Address != "" {
		return cli.Usagef("--service and --server exclude each other: a service uses the agent of its host")
	}
	if err := env.CheckNetworkOf(systemd.Agent.Config); err != nil {
		return api.ErrorOf(err).WithHint("a service uses the agent of its host: leave out --service, or run this on a host of that network")
	}
	if err := s.CheckReadsYAML(cmd.Context()); err != nil {
		return err
	}
	if err := s.CheckVisible(cmd.Context(), to, true); err != nil {
		return err
	}
	if stored := cmd.Flags().Lookup("from-store"); stored != nil && stored.Value.String() == "false" {
		if err := s.CheckVisible(cmd.Context(), from, false); err != nil {
			return err
		}
	}
	if env.GivenGlobal("timeout") {
		env.Warn("--timeout has no effect on the service: --command-timeout limits its commands")
	}
	settings, err := serviceSettings(&s, cmd, flags)
	if err != nil {
		return err
	}
	containers.Warn(env, containers.InService(s.Unit(), settings.Entry))
	old, err := s.Read()
	exists := err == nil
	if old.OfGroup {
		return errOfGroup(&old.Service)
	}
	if exists && old.From != "" && (old.From != from || !slices.Contains([]string{to, filepath.Join(to, path.Base(from))}, old.To)) {
		return api.Errorf(api.CodePrecondition, "%s exists, and keeps %s equal to %s", s.Unit(), old.To, old.From).
			WithHint("choose another name, or run this first: syncagent services remove %s", shell.Quote(s.Unit()))
	}
	var changes []spec.Difference
	if exists {
		changes = differences(old.Settings, settings)
	}
	if err := confirmLosses(env, f, &s, changes); err != nil {
		return err
	}
	status, away := cli.Ask(cmd.Context(), env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if api.CodeOf(away) == api.CodeWrongNetwork {
		return away
	}
	if !exists || target.grows {
		if err := target.check(cmd.Context(), env, &s, host, status.GetMirrors()); err != nil {
			return err
		}
	}
	if away == nil {
		warnOfLockRules(cmd.Context(), env, flagValue(cmd, "restart-lock"), status.GetPeerId())
	}
	if _, err := systemd.Ctl(cmd.Context(), "--quiet", "enable", s.Unit()); err != nil {
		return err
	}
	if err := s.Write(settings); err != nil {
		return err
	}
	noteReplaced(env, &s, changes)
	restart := []string{"restart", s.Unit()}
	if away != nil {
		env.Warn("%s waits for the agent of this host: %s", s.Unit(), cli.Classify(cmd.Context(), away).Message)
		restart = append(restart, "--no-block")
	}
	if _, err := systemd.Ctl(cmd.Context(), restart...); err != nil {
		return err
	}
	if away != nil {
		return failsOnceSynced(&s, target)
	}
	s.From = host.expand(s.From)
	s.To = host.expand(s.To)
	return noteService(cmd, env, &s, settings.Entry, target)
}

// stateOfService returns the state directory of the mirror service with these arguments; empty if this user sees no such service.
func stateOfService(prefix, dir string) string {
	dir, _ = filepath.Abs(dir)    // mirrorSettings reports that error
	services, _ := unit.ReadAll() // only root may read them, and their journals
	for _, s := range services {
		if s.Kind != unit.Mirror || path.Clean(s.From) != prefix || filepath.Clean(s.To) != dir {
			continue
		}
		return s.StateDir()
	}
	return ""
}

// errOfGroup refuses a change by hand, which the host would undo.
func errOfGroup(s *unit.Service) error {
	return api.Errorf(api.CodePrecondition, "%s is a service of this host's group", s.Unit()).
		WithHint("change it for the group: syncagent services apply FILE; `syncagent services disable` leaves the services of this host to you")
}

// serviceSettings returns what the service's file gets: the arguments, and the settings of those flags that the user has given.
func serviceSettings(s *unit.Service, cmd *cobra.Command, flags spec.Entry) (settings config.Service, err error) {
	for _, name := range []string{"once", "dry-run"} {
		if cmd.Flags().Changed(name) {
			return settings, cli.Usagef("--%s and --service exclude each other", name)
		}
	}
	settings = config.Service{Entry: s.NewEntry(), SignOff: flagValue(cmd, "sign-off") == "true"}
	if cmd.Flags().Changed("state-dir") {
		settings.StateDir, err = filepath.Abs(flagValue(cmd, "state-dir"))
	}
	if m, isMirror := settings.Entry.(*spec.Mirror); isMirror && flags.(*spec.Mirror).File != "" {
		m.Dir, m.File = "", flags.(*spec.Mirror).File
	}
	given := spec.Settings(flags)
	for i, setting := range spec.Settings(settings.Entry) {
		if setting.Tag.Get("flag") == "" || !cmd.Flags().Changed(spec.FlagName(setting.Key)) {
			continue
		}
		setting.Take(given[i])
		if setting.Tag.Get("path") == "true" {
			path, failed := filepath.Abs(setting.Text())
			err = errors.Join(err, failed, setting.Set(path))
		}
	}
	return settings, cmp.Or(err, s.Check(settings))
}

// flagValue returns the value of a flag, or nothing if the command lacks that flag.
func flagValue(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}
