package mirrorcmd

import (
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/unit"
)

// protections are the flags without which files may become readable, go live untested, or never be loaded.
var protections = []string{"file-mode", "mode", "owner", "group", "check", "probe", "rollback", "waves", "on-change", "triggers-dir"}

// noteReplaced prints how the variables of a service have changed. --service replaces all of them, which is easy to forget.
func noteReplaced(env *cli.Env, cmd *cobra.Command, s *unit.Service, before, after map[string]string) {
	flags := map[string]*pflag.Flag{}
	cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { flags[cli.VariableOf(cmd, f)] = f })
	all := maps.Clone(before)
	maps.Copy(all, after)
	warned := false
	for _, name := range slices.Sorted(maps.Keys(all)) {
		old, next, flag := before[name], after[name], flags[name]
		switch {
		case old == next:
		case flag == nil:
			env.Note("%s loses the variable %s", s.Unit(), name)
		case old == "":
			env.Note("%s gets %s", s.Unit(), settingText(flag, next))
		case next != "" && isCommand(flag):
			env.Note("%s gets another --%s", s.Unit(), flag.Name)
		case next != "":
			env.Note("%s gets %s instead of %s", s.Unit(), settingText(flag, next), old)
		case slices.Contains(protections, flag.Name):
			env.Warn("%s loses %s", s.Unit(), settingText(flag, old))
			warned = true
		default:
			env.Note("%s loses %s", s.Unit(), settingText(flag, old))
		}
	}
	if warned {
		env.Hint("--service replaces all settings: to keep one, run the command again with its flag")
	}
}

// settingText returns a flag with its value. It leaves out the text of a command, which may hold a secret.
func settingText(flag *pflag.Flag, value string) string {
	if isCommand(flag) || value == flag.NoOptDefVal {
		return "--" + flag.Name
	}
	return "--" + flag.Name + "=" + value
}

func isCommand(flag *pflag.Flag) bool {
	_, is := flag.Value.(*shellLine)
	return is
}
