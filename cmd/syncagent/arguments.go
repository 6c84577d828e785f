package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/configs/usertext"
	"syncagent/sync/mirror"
)

// All arguments, flags and variables of a command pass through this file before it runs. Scripts and services fail in a few ways,
// whatever the command: a variable is not set, or a text has what a shell should have taken away.

// readArguments sets the flags of a command from the environment, and checks what it was given.
func (c *cli) readArguments(cmd *cobra.Command, words []string) error {
	if strings.HasPrefix(cmd.Name(), cobra.ShellCompRequestCmd) {
		return c.readEnvironment(cmd) // its words are not complete yet
	}
	if err := checkEmpty(cmd, words); err != nil {
		return err
	}
	if err := c.readEnvironment(cmd); err != nil {
		return err
	}
	if err := checkFiles(cmd, words); err != nil {
		return err
	}
	if path := cmd.CommandPath(); path == "syncagent doctor" || path == "syncagent config check" {
		return nil // they list all variables without effect
	}
	return checkVariables(cmd)
}

// readEnvironment sets the flags that the command line did not. What that says goes first, also over variables that exclude it.
func (c *cli) readEnvironment(cmd *cobra.Command) error {
	server, socket := c.server, c.socket // of the command line
	if err := fromEnvironment(cmd); err != nil {
		return err
	}
	switch {
	case socket != "":
		c.server = server // the command line overrides the variables for --server
	case server.Address != "":
		c.socket = ""
	case server == client.Target{} && c.server.Address == "":
		c.server = server // variables for the certificates of --server: this command uses none
	}
	return nil
}

// checkEmpty refuses empty arguments and flags. Nobody types them: they come from a variable that is not set or a command that
// failed, and an empty prefix would mean the whole store, an empty condition none.
func checkEmpty(cmd *cobra.Command, words []string) error {
	for i, word := range words {
		if name := argumentName(cmd, i); word == "" && name != "VALUE" {
			f := usagef("%s is empty: is the variable for it set?", name)
			if (name == "PREFIX" || name == "PATH") && strings.Contains(cmd.Use, "PREFIX") {
				return f.WithHint("write / for the whole store")
			}
			return f.WithHint("usage: %s", cmd.UseLine())
		}
	}
	var err error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		none := f.Name == "output" || f.Name == "group" // the usual output; no group
		// --server= and the like take back a variable for one command.
		none = none || cmd.Root().PersistentFlags().Lookup(f.Name) == f && os.Getenv(envName(cmd, f)) != ""
		if err == nil && f.Changed && !none && isEmpty(f.Value) {
			err = usagef("--%s is empty: is the variable for it set?", f.Name).WithHint("leave the flag out if it is to have no value")
		}
	})
	return err
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return v.Type() == "string" && v.String() == ""
}

// checkFiles refuses names of files and directories that only a shell would understand. It replaces a ~ at the beginning of flags.
func checkFiles(cmd *cobra.Command, words []string) error {
	isFile := func(kind string) bool { return slices.Contains([]string{"DIR", "FILE", "DEST", "TEMPLATE"}, kind) }
	for i, word := range words {
		if name := argumentName(cmd, i); isFile(name) {
			if err := usertext.CheckFile("", word); err != nil {
				return usagef("%s %q: %v", name, word, err)
			}
		}
	}
	var failed error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		kind, _ := pflag.UnquoteUsage(f)
		if !f.Changed || failed != nil || !isFile(kind) && kind != "PATH" {
			return
		}
		if f.Value.Type() == "string" {
			failed = f.Value.Set(fromHome(f.Value.String())) // shells leave the ~ in --dir=~/x
		}
		if err := usertext.CheckFile("", f.Value.String()); err != nil && isFile(kind) {
			failed = usagef("--%s %q: %v", f.Name, f.Value, err)
		}
		if info, err := os.Stat(f.Value.String()); kind == "DIR" && f.Name != "from" && err == nil && !info.IsDir() { // --from takes a file, too
			failed = usagef("--%s %s: it is no directory", f.Name, f.Value)
		}
	})
	return failed
}

// fromEnvironment sets the flags that the command line did not. An empty variable counts as not set.
func fromEnvironment(cmd *cobra.Command) error {
	var errs []error
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.Changed || f.Name == "help" || f.Name == "version" { // those two are for the command line alone
			return
		}
		name := envName(cmd, f)
		value := os.Getenv(name)
		if value == "" {
			return
		}
		if err := setFromText(cmd, f, value); err != nil {
			errs = append(errs, usagef("environment %s: %v", name, err))
		}
	})
	return errors.Join(errs...)
}

// setFromText sets a flag from a variable. One variable has the whole list of a flag that may be repeated.
func setFromText(cmd *cobra.Command, f *pflag.Flag, text string) error {
	list, ok := f.Value.(pflag.SliceValue)
	if !ok {
		return wanted(cmd.Flags().Set(f.Name, text))
	}
	words := config.ParseList(text)
	if kind, _ := pflag.UnquoteUsage(f); kind == "PATTERN" {
		for _, w := range words {
			if err := mirror.CheckPattern(w); err != nil {
				return err
			}
		}
		if !slices.Contains(words, text) && !json.Valid([]byte(text)) && mirror.CheckPattern(text) == nil {
			words = append(words, text) // one name with spaces
		}
	}
	f.Changed = true
	return list.Replace(words)
}

// wanted returns what is wrong with the value of a flag, without the flag: the caller names what set it.
func wanted(err error) error {
	bad, ok := errors.AsType[*pflag.InvalidValueError](err)
	if !ok {
		return err
	}
	switch kind := bad.GetFlag().Value.Type(); kind {
	case "bool":
		return fmt.Errorf("want true or false, not %q", bad.GetValue())
	case "int", "int32", "uint32":
		return fmt.Errorf("want a whole number, not %q", bad.GetValue())
	}
	return bad.Unwrap()
}

// foreignVariable is a variable that is none of ours. Installers and Kubernetes set some; mirrors, rollouts and tests give others
// to the commands that they run, and these may call this program.
var foreignVariable = regexp.MustCompile(`^SYNCAGENT_(VERSION|(.*_)?PORT(_.*)?|(.*_)?SERVICE_.*|STAGED|PREFIX|DIR|CHANGED|WRITE|HOSTS|FAILPOINT|FAULT|CLOCK|TEST_.*)$`)

// unknownVariables lists the environment variables that look like ours and set nothing, and those that would set something.
func unknownVariables() (unknown, known []string) {
	for _, v := range os.Environ() {
		name, value, _ := strings.Cut(v, "=")
		if !strings.HasPrefix(name, "SYNCAGENT_") || value == "" || foreignVariable.MatchString(name) {
			continue
		}
		if known == nil {
			known = knownVariables()
		}
		if !slices.Contains(known, name) {
			unknown = append(unknown, name)
		}
	}
	slices.Sort(unknown)
	return unknown, known
}

// knownVariables lists the variables that set something in the configuration or a flag of some command.
func knownVariables() (names []string) {
	for _, key := range config.SettingKeys() {
		names = append(names, config.EnvName(key))
	}
	for _, cmd := range commands((&cli{}).rootCmd()) {
		add := func(f *pflag.Flag) { names = append(names, envName(cmd, f)) }
		cmd.PersistentFlags().VisitAll(add)
		cmd.Flags().VisitAll(add)
	}
	return names
}

// noEffect says that a variable sets nothing, and which one was probably meant. OnlyFile reports that it is a setting of the configuration
// that no variable can set.
func noEffect(name, near string) (text string, onlyFile bool) {
	text = fmt.Sprintf("the variable %s has no effect", name)
	for _, key := range config.FileKeys() {
		if name == config.EnvName(key) {
			return fmt.Sprintf("%s: %s can only be set in the configuration file", text, key), true
		}
	}
	if near != "" {
		text += fmt.Sprintf(" (did you mean %s?)", near)
	}
	return text, false
}

// ineffectiveVariables describes environment variables that were meant for this program and have no effect.
func ineffectiveVariables() (stray []string) {
	unknown, known := unknownVariables()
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
func checkVariables(cmd *cobra.Command) error {
	unknown, _ := unknownVariables()
	if len(unknown) == 0 || !cmd.HasParent() {
		return nil
	}
	reads := []string{config.EnvName("api.socket")}
	isAgent := cmd.CommandPath() == "syncagent agent"
	if isAgent {
		for _, key := range config.SettingKeys() {
			reads = append(reads, config.EnvName(key))
		}
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if !f.Changed { // else the command line has what the variable was to say
			reads = append(reads, envName(cmd, f))
		}
	})
	own := envName(cmd, &pflag.Flag{}) // what all of this command's variables begin with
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
			return usagef("%s", text)
		case isOwn:
			return usagef("%s", text).WithHint("`%s --help` lists the flags: %s and the name of one", cmd.CommandPath(), own)
		}
	}
	return nil
}

// fromHome replaces a ~ at the beginning of a file's name by the caller's home directory.
func fromHome(name string) string {
	below, ok := strings.CutPrefix(name, "~/")
	home, err := os.UserHomeDir()
	if !ok || err != nil {
		return name
	}
	return filepath.Join(home, below)
}
