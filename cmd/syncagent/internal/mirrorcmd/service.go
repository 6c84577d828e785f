package mirrorcmd

import (
	"encoding/json"
	"os"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/containers"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/shell"
)

// startService has systemd run a command from now on, whose flags are known to be valid.
func startService(env *cli.Env, f fileFlags, host *hostName, from, to string, target claim) error {
	cmd, name := f.cmd, f.service
	s := unit.Service{Kind: cmd.Name(), Name: name, From: from, To: to}
	if err := unit.CheckName("--service", name); err != nil {
		return err
	}
	if env.Server.Address != "" {
		return cli.Usagef("--service and --server exclude each other: a service uses the agent of its host")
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
	text, err := serviceText(&s, cmd)
	if err != nil {
		return err
	}
	containers.Warn(env, containers.InService(s.Unit(), func(name string) string { return flagValue(cmd, name) }))
	old, err := unit.Read(s.File())
	exists := err == nil
	if old.OfGroup {
		return errOfGroup(&old)
	}
	if exists && (old.From != from || old.To != to) {
		return api.Errorf(api.CodePrecondition, "%s exists, and keeps %s equal to %s", s.Unit(), old.To, old.From).
			WithHint("choose another name, or run this first: syncagent services remove %s", shell.Quote(s.Unit()))
	}
	before, _ := os.ReadFile(s.File()) // a new service has none
	if err := confirmLosses(env, f, &s, unit.Variables(string(before)), unit.Variables(text)); err != nil {
		return err
	}
	status, away := cli.Ask(cmd.Context(), env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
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
	// A command may hold a secret.
	if err := userfile.Write(s.File(), []byte(text), 0o600); err != nil {
		return err
	}
	if exists {
		noteReplaced(env, cmd, &s, unit.Variables(string(before)), unit.Variables(text))
	}
	restart := []string{"restart", s.Unit()}
	if away != nil {
		env.Warn("%s waits for the agent of this host: %s", s.Unit(), cli.Classify(cmd.Context(), away).Message)
		restart = append(restart, "--no-block")
	}
	if _, err := systemd.Ctl(cmd.Context(), restart...); err != nil || away != nil {
		return err
	}
	s.From = host.expand(s.From)
	s.To = host.expand(s.To)
	return noteService(cmd, env, &s, target.path)
}

// stateOfService returns the state directory of the mirror service with these arguments; empty if this user sees no such service.
func stateOfService(prefix, dir string) string {
	dir, _ = filepath.Abs(dir)    // mirrorSettings reports that error
	services, _ := unit.ReadAll() // only root may read them, and their journals
	for _, s := range services {
		if s.Kind != unit.Mirror || path.Clean(s.From) != prefix || filepath.Clean(s.To) != dir {
			continue
		}
		if state, err := s.StateDir(); err == nil {
			return state
		}
	}
	return ""
}

// errOfGroup refuses a change by hand, which the host would undo.
func errOfGroup(s *unit.Service) error {
	return api.Errorf(api.CodePrecondition, "%s is a service of this host's group", s.Unit()).
		WithHint("change it for the group: syncagent services apply FILE; `syncagent services disable` leaves the services of this host to you")
}

// serviceText returns the text of the service's file: the arguments, and the flags of this command that say what it does.
func serviceText(s *unit.Service, cmd *cobra.Command) (text string, err error) {
	var flags []unit.Variable
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed || f.Name == "service" || f.Name == "follow" || f.Name == "reveal" || f.Name == "yes":
		case f.Name == "once" || f.Name == "dry-run":
			err = cli.Usagef("--%s and --service exclude each other", f.Name)
		default:
			flags = append(flags, unit.Variable{Name: cli.VariableOf(cmd, f), Value: variableText(f)})
		}
	})
	if err != nil {
		return "", err
	}
	return s.Text(flags)
}

// variableText returns the value of a flag as its variable has it.
func variableText(f *pflag.Flag) string {
	if list, ok := f.Value.(pflag.SliceValue); ok {
		text, _ := json.Marshal(list.GetSlice()) // texts only
		return string(text)
	}
	if kind, _ := pflag.UnquoteUsage(f); kind == "DIR" {
		if dir, err := filepath.Abs(f.Value.String()); err == nil {
			return dir
		}
	}
	return f.Value.String()
}

// flagValue returns the value of a flag, or nothing if the command lacks that flag.
func flagValue(cmd *cobra.Command, name string) string {
	if f := cmd.Flags().Lookup(name); f != nil {
		return f.Value.String()
	}
	return ""
}
