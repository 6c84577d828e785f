package mirrorcmd

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent"
	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/sync/spec"
)

// fileFlags are the flags that mirror and render share, except those of settings.
type fileFlags struct {
	stateDir string
	service  string // empty: the command runs by itself
	stored   bool   // the settings come from the file of the service that this process is
	signOff  bool
	yes      bool           // a service may lose one of its protections
	cmd      *cobra.Command // that has the flags
}

// add adds these flags, and one for each field of settings that has the tag flag.
func (f *fileFlags) add(env *cli.Env, cmd *cobra.Command, settings spec.Entry) {
	f.cmd = cmd
	for _, s := range spec.Settings(settings) {
		if s.Tag.Get("flag") != "" {
			settingFlag(env, cmd, s.Tag, s.Pointer())
		}
	}
	cmd.Flags().StringVar(&f.stateDir, "state-dir", "", "`DIR` for the journal, which records the written files (default: $XDG_STATE_HOME/syncagent)")
	cmd.Flags().BoolVar(&f.signOff, "sign-off", false, "on SIGTERM, tell the agent that this mirror is ending permanently, so that --wait no longer expects it")
	cmd.Flags().StringVar(&f.service, "service", "", "install this command as the systemd service `NAME`, which runs as root (see syncagent services)")
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "with --service, do not ask before the service loses a setting")
	cli.GroupFlags(cmd, "containers and your own units", "state-dir", "sign-off")
}

// placeholders turns the <FILE> of a tag into the `FILE` of a flag's usage.
var placeholders = strings.NewReplacer("<", "`", ">", "`")

// settingFlag adds the flag of a setting. What it points to is the default.
func settingFlag(env *cli.Env, cmd *cobra.Command, tag reflect.StructTag, to any) {
	fl, name := cmd.Flags(), spec.FlagName(tag.Get("yaml"))
	usage := placeholders.Replace(tag.Get("flag"))
	switch to := to.(type) {
	case *string:
		fl.StringVar(to, name, *to, usage)
	case *bool:
		fl.BoolVar(to, name, *to, usage)
	case *int:
		fl.IntVar(to, name, *to, usage)
	case *[]string:
		switch tag.Get("is") {
		case "command":
			fl.Var((*shellLine)(to), name, usage)
		case "waves":
			fl.StringSliceVar(to, name, nil, usage)
		default: // a pattern may have commas
			fl.StringArrayVar(to, name, nil, usage)
		}
	case *config.Duration:
		cli.DurationVar(fl, (*time.Duration)(to), name, usage)
	case *config.Share:
		fl.TextVar(to, name, *to, usage)
	case *config.Choice:
		fl.VarPF((*choice)(to), name, "", usage).NoOptDefVal = "true"
	case *config.FileMode:
		fl.Var((*fileMode)(to), name, usage)
	case *config.DebounceConfig:
		fl.Var((*debounce)(to), name, usage)
	default: // no input leads here: every test that builds the commands fails
		panic(fmt.Sprintf("--%s: settingFlag needs a case for %T", name, to))
	}
	cli.GroupFlags(cmd, tag.Get("group"), name)
	if words := strings.Fields(tag.Get("oneof")); len(words) > 0 {
		env.CompleteFlag(cmd, name, cobra.FixedCompletions(words, cobra.ShellCompDirectiveNoFileComp))
	}
}

// checkSettings checks the settings that the flags have made, and warns of those that have no effect. The caller checks the arguments.
func checkSettings(env *cli.Env, settings spec.Entry) error {
	isFlag := map[string]bool{}
	for _, s := range spec.Settings(settings) {
		isFlag[s.Key] = s.Tag.Get("flag") != ""
	}
	hasDefault := func(string) bool { return true } // so only the user makes a flag zero
	var warnings []string
	for _, f := range spec.Check(settings, spec.Context{Written: hasDefault}) {
		key, _, _ := strings.Cut(f.Key, "[")
		text := "--" + spec.FlagName(key) + ": " + strings.ReplaceAll(f.Message, "on_change", "--on-change")
		switch {
		case !isFlag[key]:
		case f.Level == spec.Warns:
			warnings = append(warnings, text)
		default:
			return cli.Usagef("%s", text)
		}
	}
	for _, text := range warnings {
		env.Warn("%s", text)
	}
	return nil
}

// checkOwnAgent refuses waves and a lock for a command that could not keep to them: both need the agent of this host. Lasts says that
// the command runs until it is stopped, installs a service that does, or changes nothing.
func checkOwnAgent(env *cli.Env, settings *config.ChangeConfig, lasts bool) error {
	switch {
	case len(settings.Waves) > 0 && env.Server.Address != "":
		return cli.Usagef("--waves and --server exclude each other: the agent of this host asks the others about waves").
			WithHint("run an agent on this host, or leave out --waves to take every change at once")
	case settings.RestartLock == "":
	case env.Server.Address != "":
		return cli.Usagef("--restart-lock and --server exclude each other: the agent of this host takes the lock")
	case !lasts:
		return cli.Usagef("--restart-lock cannot be used in a single run, which could not keep the lock after a failure").
			WithHint("use mirror without --once, render with --follow, or --service")
	}
	return nil
}

// newSetup returns what a mirror or template needs besides its settings.
func newSetup(env *cli.Env, f *fileFlags) (s mirrors.Setup, err error) {
	if err := f.keepFromCommands(); err != nil {
		return s, err
	}
	s.Shell, s.Service, s.SignOff = true, cmp.Or(env.Program.Service, unit.Own().Name), f.signOff
	s.Poll = env.Program.Poll
	s.StateDir, err = f.journalDir()
	if err != nil {
		return s, err
	}
	s.Log, _, err = agent.NewLogger(env.RawStderr, agent.LogConfig{Level: env.LogLevel(), Format: "auto"})
	return s, err
}

// keepFromCommands removes variables that set this mirror's flags from the environment of its commands, which may call syncagent mirror
// or render themselves. A service may have flags as variables, and passes on none: with its --mode both, such a call would publish.
// Elsewhere the user has exported them, perhaps for that call too. Only those of commands go, or the call would run them without end.
func (f *fileFlags) keepFromCommands() error {
	if f.cmd == nil { // no flags were read
		return nil
	}
	names := []string{"triggers-dir"}
	for field := range reflect.TypeFor[config.ChangeConfig]().Fields() {
		names = append(names, spec.FlagName(field.Tag.Get("yaml")))
	}
	if unit.Own().Name != "" {
		f.cmd.LocalFlags().VisitAll(func(flag *pflag.Flag) { names = append(names, flag.Name) })
	}
	for _, name := range names {
		if flag := f.cmd.Flags().Lookup(name); flag != nil {
			if err := os.Unsetenv(cli.VariableOf(f.cmd, flag)); err != nil {
				return err
			}
		}
	}
	return nil
}

// journalDir returns where a mirror records which files it wrote: it removes only those.
func (f *fileFlags) journalDir() (string, error) {
	if f.stateDir != "" {
		return filepath.Abs(f.stateDir)
	}
	state, err := userfile.StateHome()
	if err != nil {
		return "", cli.Usagef("no place for the mirror's journal: %v", err).WithHint("choose a directory with --state-dir")
	}
	return unit.JournalsBelow(state), nil
}

// debounce is a flag with how long commands wait for quiet, such as 1s, and how long at most: 1s:4s.
type debounce config.DebounceConfig

func (d *debounce) String() string { return spec.Debounce(*d).String() }

func (d *debounce) Set(text string) error { return (*config.DebounceConfig)(d).Set(text) }

func (d *debounce) Type() string { return "debounce" }

// choice is a boolean flag that also knows whether it was given.
type choice config.Choice

func (c *choice) String() string { return config.Choice(*c).String() }

func (c *choice) Set(text string) error { return (*config.Choice)(c).UnmarshalText([]byte(text)) }

func (c *choice) Type() string { return "bool" }

// fileMode is a flag with permission bits, such as 0640. Zero means that none are given.
type fileMode uint32

func (m *fileMode) String() string { return config.FileMode(*m).String() }

func (m *fileMode) Set(text string) error {
	bits, err := api.ParseMode(text)
	if err == nil {
		*m = fileMode(bits)
	}
	return err
}

func (m *fileMode) Type() string { return "mode" }

// shellLine is a flag with a command for the shell, as the settings check, on_change and probe hold it: a list with this one text.
type shellLine []string

func (l *shellLine) String() string { return strings.Join(*l, "") }

func (l *shellLine) Set(text string) error {
	*l = nil
	if text != "" {
		*l = shellLine{text}
	}
	return nil
}

func (l *shellLine) Type() string { return "string" }
