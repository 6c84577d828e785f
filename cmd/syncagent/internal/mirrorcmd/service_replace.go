package mirrorcmd

import (
	"fmt"
	"slices"
	"strings"

	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/sync/spec"
)

// differences returns how the settings of a service change, sorted by their flags.
func differences(old, next config.Service) []spec.Difference {
	all := spec.Diff(old.Entry, next.Entry)
	all = append(all, spec.Difference{Key: "state_dir", Old: old.StateDir, New: next.StateDir})
	word := map[bool]string{true: "true"}
	all = append(all, spec.Difference{Key: "sign_off", Old: word[old.SignOff], New: word[next.SignOff]})
	slices.SortFunc(all, func(a, b spec.Difference) int { return strings.Compare(spec.FlagName(a.Key), spec.FlagName(b.Key)) })
	return slices.DeleteFunc(all, func(d spec.Difference) bool { return d.Old == d.New || d.Key == "dir" || d.Key == "file" })
}

// confirmLosses fails if the command leaves out a setting that the service has, unless the user agrees. --service replaces all settings,
// which is easy to forget.
func confirmLosses(env *cli.Env, f fileFlags, s *unit.Service, changes []spec.Difference) error {
	var lost []string
	for _, d := range changes {
		if d.New == "" && !f.cmd.Flags().Changed(spec.FlagName(d.Key)) {
			lost = append(lost, settingText(d, d.Old))
		}
	}
	if len(lost) == 0 || f.yes {
		return nil
	}
	question := fmt.Sprintf("take %s away from %s", strings.Join(lost, ", "), s.Unit())
	if !env.Stdin.IsTerminal() {
		return cli.Usagef("will not %s without confirmation", question).
			WithHint("--service replaces all settings: to keep one, run the command again with its flag; to drop it, add -y")
	}
	return env.Confirm(false, question)
}

// noteReplaced prints how the settings of a service have changed.
func noteReplaced(env *cli.Env, s *unit.Service, changes []spec.Difference) {
	for _, d := range changes {
		switch {
		case d.Old == "":
			env.Note("%s gets %s", s.Unit(), settingText(d, d.New))
		case d.New != "" && d.Command:
			env.Note("%s gets another %s", s.Unit(), settingText(d, d.New))
		case d.New != "":
			env.Note("%s gets %s instead of %s", s.Unit(), settingText(d, d.New), d.Old)
		default:
			env.Note("%s loses %s", s.Unit(), settingText(d, d.Old))
		}
	}
}

// settingText returns the flag of a setting with a value. It leaves out the text of a command, which may hold a secret.
func settingText(d spec.Difference, value string) string {
	if d.Command || value == "true" {
		return "--" + spec.FlagName(d.Key)
	}
	return "--" + spec.FlagName(d.Key) + "=" + value
}
