package mirrorcmd

import (
	"context"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"syncagent/agent/config"
	"syncagent/agent/lockadvice"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/text/shell"
	"syncagent/sync/mirror"
	"syncagent/sync/template"
)

// warnOfVariables names the variables that a template gets from this shell, and would not get in a service. Service is empty in a dry run.
func warnOfVariables(ctx context.Context, env *cli.Env, source *template.Source, service string) {
	limited, cancel := env.WithShortTimeout(ctx)
	defer cancel()
	names := source.Variables(limited)
	s := unit.Service{Kind: unit.Render, Name: "NAME"}
	if len(names) > 0 && unit.CheckName("--service", service) == nil {
		s.Name = service
		shown, _ := systemd.Ctl(ctx, "show", "--property=Environment", "--value", s.Unit()) // no answer: no variables
		names = slices.DeleteFunc(names, func(name string) bool {
			same := name + "=" + os.Getenv(name)
			return slices.Contains(strings.Fields(shown), same) || strings.Contains(shown, `"`+same+`"`)
		})
	}
	if len(names) > 0 {
		env.Warn("a service does not get the variables of this shell, so it may render another text: the template reads %s", strings.Join(names, ", "))
		env.Hint("add Environment=VARIABLE=VALUE under [Service] with: systemctl edit %s", shell.Quote(s.Unit()))
	}
}

// warnOfOwner says so if root would put its own files into the directory of another user, who is likely the one to read them.
func warnOfOwner(env *cli.Env, settings *config.MirrorConfig, dir string) {
	chosen := settings.Owner != "" || settings.Group != ""
	if chosen || settings.Mode == string(mirror.ModePush) || os.Geteuid() != 0 {
		return
	}
	info, err := os.Stat(dir)
	if err == nil && info.IsDir() && info.Sys().(*syscall.Stat_t).Uid != 0 {
		env.Warn("new files will belong to root, so the owner of %s cannot read the private ones", dir)
		env.Hint("--owner and --group choose who gets the files")
	}
}

// wavesWarner returns mirrors.Setup.WarnOnce for a directory or file. Only the agent of this host asks the others about waves.
func wavesWarner(env *cli.Env, target string) func(string) {
	if env.Server.Address != "" {
		return nil
	}
	return func(warning string) { env.Warn("%s: %s", target, warning) }
}

// warnOfLockRules says so if the policy keeps this host out of a restart lock. Lock may be empty.
func warnOfLockRules(ctx context.Context, env *cli.Env, lock, peerID string) {
	if lock == "" {
		return
	}
	warning, hint, _ := lockadvice.OfHost(ctx, env.ShowPolicy, path.Clean(lock), peerID) // without a policy, the agent has an alarm
	if warning != "" {
		env.Warn("%s", warning)
		env.Hint("%s", hint)
	}
}
