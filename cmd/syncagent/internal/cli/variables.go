package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/internal/filter"
	"syncagent/internal/text/lazyregexp"
	"syncagent/internal/text/usertext"
)

// VariableOf returns the environment variable of a flag: SYNCAGENT_FLAG for a global flag, and SYNCAGENT_COMMAND_FLAG for a command's
// own.
func VariableOf(cmd *cobra.Command, f *pflag.Flag) string {
	words := []string{cmd.Root().Name(), f.Name}
	if !isGlobal(cmd, f) {
		words = append(strings.Fields(cmd.CommandPath()), f.Name)
	}
	return strings.ToUpper(strings.ReplaceAll(strings.Join(words, "_"), "-", "_"))
}

// AdminKeyVariable names the file of --admin-key for every command that has this flag.
const AdminKeyVariable = "SYNCAGENT_ADMIN_KEY"

// variableFor returns the variable that is read for a flag: its own, unless only AdminKeyVariable is set.
func variableFor(cmd *cobra.Command, f *pflag.Flag) string {
	own := VariableOf(cmd, f)
	if f.Name == "admin-key" && os.Getenv(own) == "" && os.Getenv(AdminKeyVariable) != "" {
		return AdminKeyVariable
	}
	return own
}

// HasDefaultAdminKey reports whether --admin-key comes from AdminKeyVariable or a client file. Those are for a whole session, so it does not
// show that this command was meant to sign anything.
func (env *Env) HasDefaultAdminKey() bool { return env.defaultAdminKey }

// SetFromEnvironment sets the flags that the command line did not. An empty variable counts as not set.
func SetFromEnvironment(cmd *cobra.Command) error {
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Changed || f.Name == "help" || f.Name == "version" { // those two are for the command line alone
			return
		}
		name := variableFor(cmd, f)
		value := os.Getenv(name)
		if value == "" {
			return
		}
		if err := setFromText(cmd, f, name, value); err != nil {
			errs = append(errs, Usagef("environment %s: %v", name, err))
		}
	})
	return errors.Join(errs...)
}

// setFromText sets a flag from a variable. A flag that may be repeated gets its whole list from its own variable, and one file from
// AdminKeyVariable.
func setFromText(cmd *cobra.Command, f *pflag.Flag, variable, text string) error {
	list, ok := f.Value.(pflag.SliceValue)
	if !ok || variable == AdminKeyVariable {
		return wanted(cmd.Flags().Set(f.Name, text))
	}
	words := usertext.List(text)
	if kind, _ := pflag.UnquoteUsage(f); kind == "PATTERN" {
		for _, w := range words {
			if err := filter.CheckPattern(w); err != nil {
				return err
			}
		}
		if !slices.Contains(words, text) && !json.Valid([]byte(text)) && filter.CheckPattern(text) == nil {
			words = append(words, text) // one name with spaces
		}
	}
	f.Changed = true
	return list.Replace(words)
}

// wantedFor says what flags take, by their type.
var wantedFor = map[string]string{
	"bool": "true or false", "int": "a whole number", "duration": "a duration such as 500ms, 30s, 12h or 7d",
}

// wanted returns what is wrong with the value of a flag, without the flag: the caller names what set it.
func wanted(err error) error {
	bad, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	if want := wantedFor[bad.GetFlag().Value.Type()]; want != "" {
		return fmt.Errorf("want %s, not %q", want, bad.GetValue())
	}
	return bad.Unwrap()
}

// foreignVariable is a variable that is none of ours. Installers and Kubernetes set some; mirrors, rollouts and tests give others
// to the commands that they run, and these may call this program. The hooks of ACME clients read SYNCAGENT_CERTS.
var foreignVariable = lazyregexp.New(`^SYNCAGENT_(VERSION|(.*_)?PORT(_.*)?|(.*_)?SERVICE_.*|STAGED|PREFIX|DIR|CHANGED|WRITE|HOSTS|CERTS|FAILPOINT|FAULT|CLOCK|TEST_.*)$`)

// programVariables lists the environment variables that are set and have the prefix of ours.
func programVariables() (names []string) {
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		if strings.HasPrefix(name, "SYNCAGENT_") && value != "" {
			names = append(names, name)
		}
	}
	return names
}

// setsFlagOf reports whether a variable is that of a flag of the command that runs.
func setsFlagOf(cmd *cobra.Command, variable string) bool {
	return slices.ContainsFunc(flagsOf(cmd), func(f *pflag.Flag) bool { return f.Name != "help" && variableFor(cmd, f) == variable })
}

// unknownVariables returns those of the names that set nothing, and all that would set something. For that it builds every command,
// unless all names are foreign.
func (env *Env) unknownVariables(names []string) (unknown, known []string) {
	for _, name := range names {
		if foreignVariable().MatchString(name) {
			continue
		}
		if known == nil {
			known = env.knownVariables()
		}
		if !slices.Contains(known, name) {
			unknown = append(unknown, name)
		}
	}
	slices.Sort(unknown)
	return unknown, known
}

// knownVariables lists the variables that set something in the configuration or a flag of some command.
func (env *Env) knownVariables() (names []string) {
	names = append(settingVariables(true), AdminKeyVariable)
	for _, cmd := range AllCommands(env.Program.Root()) {
		add := func(f *pflag.Flag) { names = append(names, VariableOf(cmd, f)) }
		cmd.PersistentFlags().VisitAll(add)
		cmd.Flags().VisitAll(add)
	}
	return names
}

// noEffect says that a variable sets nothing, and which one was probably meant. OnlyFile reports that it is a setting of the configuration
// that no variable can set.
func noEffect(name, near string) (text string, onlyFile bool) {
	text = fmt.Sprintf("the variable %s has no effect", name)
	if key := settingOnlyInFile(name); key != "" {
		return fmt.Sprintf("%s: %s can only be set in the configuration file", text, key), true
	}
	if near != "" {
		text += fmt.Sprintf(" (did you mean %s?)", near)
	}
	return text, false
}

// IneffectiveVariables describes environment variables that were meant for this program and have no effect.
func (env *Env) IneffectiveVariables() (stray []string) {
	unknown, known := env.unknownVariables(programVariables())
	for _, name := range unknown {
		near := usertext.Nearest(name, known)
		if text, onlyFile := noEffect(name, near); near != "" || onlyFile {
			stray = append(stray, text)
		}
	}
	return stray
}

// checkVariables refuses variables that were meant for this command and set nothing. A service has no other way to set a flag, and
// nobody reads its output: without this a misspelt name takes away a check, or the narrow mode of a key.
func (env *Env) checkVariables(cmd *cobra.Command) error {
	if !cmd.HasParent() {
		return nil
	}
	others := slices.DeleteFunc(programVariables(), func(name string) bool { return setsFlagOf(cmd, name) })
	unknown, _ := env.unknownVariables(others)
	if len(unknown) == 0 {
		return nil
	}
	isAgent := cmd.CommandPath() == "syncagent agent"
	reads := settingVariables(isAgent)
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed { // else the command line has what the variable was to say
			reads = append(reads, VariableOf(cmd, f))
		}
	})
	own := VariableOf(cmd, &pflag.Flag{}) // what all of this command's variables begin with
	for _, name := range unknown {
		word := strings.TrimPrefix(name, "SYNCAGENT_")
		rest, isOwn := strings.CutPrefix(name, own)
		near := usertext.Closest(word, reads, "SYNCAGENT_")
		for _, known := range reads {
			if near == "" && (known == own+word || isOwn && strings.HasSuffix(known, rest)) {
				near = known
			}
		}
		text, onlyFile := noEffect(name, near)
		switch {
		case near != "", isAgent && onlyFile:
			return Usagef("%s", text)
		case isOwn:
			return Usagef("%s", text).WithHint("`%s --help` lists the flags: %s and the name of one", cmd.CommandPath(), own)
		}
	}
	return nil
}
