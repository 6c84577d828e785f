package mirrorcmd

import (
	"cmp"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/selfpath"
	"syncagent/internal/text/shell"
	"syncagent/sync/spec"
)

// A unit starts mirror or render with empty arguments. The command then takes them, and all other settings, from the service's file.

// orAsService returns a check of the arguments that also accepts none in the main process of a unit.
func (f *fileFlags) orAsService(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, words []string) error {
		own := unit.Own()
		f.stored = own.Kind == cmd.Name() && strings.Join(words, "") == "" && !own.HasArguments()
		if !f.stored {
			return check(cmd, words)
		}
		cli.AcceptEmptyArguments(cmd)
		return nil
	}
}

// load puts the stored settings of this service into those of the flags, and returns its arguments. An operator's drop-in may have flags
// too: those on the command line win, and those in variables only add to the file.
func (f *fileFlags) load(env *cli.Env, settings spec.Entry) ([]string, error) {
	own := unit.Own()
	s, err := own.Read()
	if err != nil {
		return nil, cli.ReadFailure("file", own.File(), err).WithHint("create the service with --service %s", shell.Quote(own.Name))
	}
	if s.Fault != nil {
		return nil, s.Fault
	}
	flags := spec.Settings(settings)
	for i, stored := range spec.Settings(s.Settings.Entry) {
		if stored.Text() != "" && !env.Given(spec.FlagName(stored.Key)) {
			flags[i].Take(stored)
		}
	}
	if !env.Given("state-dir") {
		f.stateDir = cmp.Or(s.Settings.StateDir, f.stateDir)
	}
	f.signOff = f.signOff || s.Settings.SignOff
	for _, variable := range spec.Variables(s.Settings.Entry) { // the unit has set them to nothing, and a template may read them
		name, value, _ := strings.Cut(variable, "=")
		if selfpath.In(value) { // the mirror gives it to its commands, with the name of the host
			err = os.Unsetenv(name)
		} else {
			err = os.Setenv(name, value)
		}
		if err != nil {
			return nil, err
		}
	}
	return []string{s.From, s.To}, nil
}
