package mirrorcmd

import (
	"context"
	"encoding/json"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/systemd"
	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/firstsync"
	"syncagent/internal/pause"
	"syncagent/internal/shell"
	"syncagent/internal/startlimit"
	"syncagent/sync/mirror"
)

// startService has systemd run a command from now on, whose flags are known to be valid. Target is the directory that the mirror
// will keep, or the file of the template.
func startService(env *cli.Env, f fileFlags, host *hostName, from, to, target string) error {
	cmd, name := f.cmd, f.service
	s := unit.Service{Kind: cmd.Name(), Name: name, From: from, To: to}
	if err := unit.CheckName("--service", name); err != nil {
		return err
	}
	if env.Server.Address != "" {
		return cli.Usagef("--service and --server exclude each other: a service uses the agent of its host")
	}
	files := []string{to}
	if stored := cmd.Flags().Lookup("from-store"); stored != nil && stored.Value.String() == "false" {
		files = append(files, from)
	}
	if err := unit.CheckVisible(files...); err != nil {
		return err
	}
	warnOfStartLimit(env, cmd)
	text, err := serviceText(&s, cmd)
	if err != nil {
		return err
	}
	old, err := unit.Read(s.File())
	exists := err == nil
	if old.OfGroup {
		return errOfGroup(&old)
	}
	if exists && (old.From != from || old.To != to) {
		return api.Errorf(api.CodePrecondition, "%s exists, and keeps %s equal to %s", s.Unit(), old.To, old.From).
			WithHint("choose another name, or run this first: syncagent services remove %s", shell.Quote(s.Unit()))
	}
	status, away := cli.Ask(cmd.Context(), env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
	if !exists {
		if err := checkUnclaimed(status.GetMirrors(), target); err != nil {
			return err
		}
	}
	if _, err := systemd.Ctl(cmd.Context(), "--quiet", "enable", s.Unit()); err != nil {
		return err
	}
	if err := userfile.Write(s.File(), []byte(text), 0o600); err != nil { // a command may hold a secret
		return err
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
	return noteService(cmd.Context(), env, &s)
}

// errOfGroup refuses a change by hand, which the host would undo.
func errOfGroup(s *unit.Service) error {
	return api.Errorf(api.CodePrecondition, "%s is a service of this host's group", s.Unit()).
		WithHint("change it for the group: syncagent services apply FILE; `syncagent services disable` leaves the services of this host to you")
}

// checkUnclaimed returns an error if one of the running mirrors keeps target. A second one would wait for its lock, and could take
// its place after a reboot.
func checkUnclaimed(mirrors []*apiv1.Mirror, target string) error {
	for _, m := range mirrors {
		state := mirror.State(m.GetState())
		idle := state == "gone" || state == "paused" || state == mirror.StateFailing
		if m.GetDir() != target || idle {
			continue
		}
		if m.GetMode() == api.ModeTemplate {
			return api.Errorf(api.CodeInUse, "another template already writes %s", target).
				WithHint("to change a service, use its name: `syncagent services` lists them")
		}
		return api.Errorf(api.CodeInUse, "%s already has a mirror, of %s", target, m.GetPrefix()).
			WithHint("a directory has one mirror; for several files of a prefix, repeat --include\n" +
				"to change a service, use its name: `syncagent services` lists them")
	}
	return nil
}

// noteService says how a service is that has just started.
func noteService(ctx context.Context, env *cli.Env, s *unit.Service) error {
	names := s.Reported()
	for range 30 { // a service reports at least every second
		r, err := cli.Ask(ctx, env, env.Agent().Agent.Status, &apiv1.StatusRequest{})
		if err != nil {
			return err
		}
		if r.GetNotSynced() {
			env.Warn("%s runs, but leaves %s as it is for now: %s", s.Unit(), s.To, firstsync.Cause)
			return nil
		}
		for _, m := range r.GetMirrors() {
			switch state := mirror.State(m.GetState()); {
			case !slices.Contains(names, m.GetDir()) || state == mirror.StateStarting || state == mirror.StateSyncing || state == "gone":
				continue
			case state != mirror.StateOK:
				env.Warn("%s runs, but is %s: %s", s.Unit(), state, m.GetLastError())
			case m.GetFiles() == 0 && m.GetMode() == string(mirror.ModePull):
				env.Note("%s runs; nothing that this host may read lies below %s yet", s.Unit(), s.From)
			default:
				env.Note("%s runs, and %s is up to date", s.Unit(), s.To)
			}
			return nil
		}
		if !pause.For(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
	env.Note("%s runs; `syncagent status` shows its state", s.Unit())
	return nil
}

// serviceText returns the text of the service's file: the arguments, and the flags of this command that say what it does.
func serviceText(s *unit.Service, cmd *cobra.Command) (text string, err error) {
	var flags []unit.Variable
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) {
		switch {
		case !f.Changed || f.Name == "service" || f.Name == "follow":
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

// warnOfStartLimit says so if the restart after a rollback may be one too many for systemd.
func warnOfStartLimit(env *cli.Env, cmd *cobra.Command) {
	flag := func(name string) string { return cmd.Flags().Lookup(name).Value.String() }
	restarted := startlimit.Exposed(flag("on-change"))
	rollsBack := flag("rollback") == "true" || cmd.Flags().Changed("probe")
	if restarted != "" && rollsBack {
		env.Warn("after several changes, systemd's start limit may refuse to restart %s for a rollback", restarted)
		env.Hint("begin --on-change with: systemctl reset-failed %s;", restarted)
	}
}
