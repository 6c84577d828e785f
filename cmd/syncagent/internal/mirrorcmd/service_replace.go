package mirrorcmd

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
)

// protections are the flags without which files may become readable or unreadable, be overwritten, or go live untested.
var protections = []string{"file-mode", "mode", "owner", "group", "check", "probe"}

// precautions are the flags without which a change may never be loaded, or a bad one may stay or spread.
var precautions = []string{"rollback", "waves", "on-change", "triggers-dir"}

const replacesAll = "--service replaces all settings: to keep one, run the command again with its flag"

// confirmLosses fails if the new variables of a service lack one of its protections, unless the user agrees.
func confirmLosses(env *cli.Env, f fileFlags, s *unit.Service, before, after map[string]string) error {
	var lost []string
	for _, name := range protections {
		flag := f.cmd.Flags().Lookup(name)
		if flag == nil { // a template has no direction
			continue
		}
		variable := cli.VariableOf(f.cmd, flag)
		old := before[variable]
		if old != "" && old != flag.DefValue && after[variable] == "" {
			lost = append(lost, settingText(flag, old))
		}
	}
	if len(lost) == 0 || f.yes {
		return nil
	}
	question := fmt.Sprintf("take %s away from %s", strings.Join(lost, ", "), s.Unit())
	if !env.Stdin.IsTerminal() {
		return cli.Usagef("will not %s without confirmation", question).WithHint("%s; to drop it, add -y", replacesAll)
	}
	return env.Confirm(false, question)
}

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
		case slices.Contains(precautions, flag.Name):
			env.Warn("%s loses %s", s.Unit(), settingText(flag, old))
			warned = true
		default:
			env.Note("%s loses %s", s.Unit(), settingText(flag, old))
		}
	}
	if warned {
		env.Hint("%s", replacesAll)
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
