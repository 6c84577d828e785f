package cli

import (
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/client"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/internal/text/secret"
	"syncagent/internal/text/usertext"
)

// All arguments, flags and variables of a command are checked here and in variables.go before it runs. Scripts and services fail in a few ways,
// whatever the command: a variable is not set, or a text has what a shell should have taken away.

// readArguments sets the flags of a command from the environment, and checks what it was given.
func (env *Env) readArguments(cmd *cobra.Command, words []string) error {
	if strings.HasPrefix(cmd.Name(), cobra.ShellCompRequestCmd) {
		return env.readEnvironment(cmd) // its words are not complete yet
	}
	if err := checkEmpty(cmd, words); err != nil {
		return err
	}
	if err := env.readEnvironment(cmd); err != nil {
		return err
	}
	if err := checkNoKeys(cmd, words); err != nil {
		return err
	}
	if err := checkFiles(cmd, words); err != nil {
		return err
	}
	if path := cmd.CommandPath(); path == "syncagent doctor" || path == "syncagent config check" {
		return nil // they list all variables without effect
	}
	return env.checkVariables(cmd)
}

// readEnvironment sets the flags that the command line did not. What that says goes first, also over variables that exclude it.
func (env *Env) readEnvironment(cmd *cobra.Command) error {
	server, socket := env.Server, env.Socket // of the command line
	adminKey := cmd.Flags().Lookup("admin-key")
	env.defaultAdminKey = adminKey != nil && !adminKey.Changed && variableFor(cmd, adminKey) == AdminKeyVariable
	env.readFleet(cmd)
	if err := env.useClientAdminKey(cmd); err != nil {
		return err
	}
	if err := SetFromEnvironment(cmd); err != nil {
		return err
	}
	if cmd.Annotations[anyFleetKey] != "" && !env.GivenGlobal("config") {
		env.ConfigFile = ""
	}
	env.useClientFile()
	switch {
	case socket != "":
		env.Server = server // the command line overrides the variables for --server
	case server.Address != "":
		env.Socket = ""
	case server == client.Target{} && env.Server.Address == "":
		env.Server = server // variables for the certificates of --server: this command uses none
	}
	return nil
}

const emptyKey = "empty" // among the annotations of a command

// AcceptEmptyArguments lets the present run of a command have empty arguments. Its check of the arguments calls it.
func AcceptEmptyArguments(cmd *cobra.Command) {
	if cmd.Annotations == nil {
		cmd.Annotations = map[string]string{}
	}
	cmd.Annotations[emptyKey] = "true"
}

// checkEmpty refuses empty arguments and flags. Nobody types them: they come from a variable that is not set or a command that
// failed, and an empty prefix would mean the whole store, an empty condition none.
func checkEmpty(cmd *cobra.Command, words []string) error {
	for i, word := range words {
		if name := argumentName(cmd, i); word == "" && name != "VALUE" && cmd.Annotations[emptyKey] == "" {
			f := Usagef("%s is empty: is the variable for it set?", name)
			if (name == "PREFIX" || name == "PATH") && strings.Contains(cmd.Use, "PREFIX") {
				return f.WithHint("write / for the whole store")
			}
			return f.WithHint("usage: %s", cmd.UseLine())
		}
	}
	for _, f := range flagsOf(cmd) {
		none := f.Name == "output" || f.Name == "group" // the usual output; no group
		// --server= and the like take back a variable for one command.
		takesBack := isGlobal(cmd, f) && os.Getenv(VariableOf(cmd, f)) != ""
		if none || takesBack {
			continue
		}
		if f.Changed && isEmpty(f.Value) {
			return Usagef("--%s is empty: is the variable for it set?", f.Name).WithHint("leave the flag out if it is to have no value")
		}
	}
	return nil
}

// flagsOf returns the flags of a command. Once it runs, they include the global ones.
func flagsOf(cmd *cobra.Command) (all []*pflag.Flag) {
	cmd.Flags().VisitAll(func(f *pflag.Flag) { all = append(all, f) })
	return all
}

func isGlobal(cmd *cobra.Command, f *pflag.Flag) bool {
	return cmd.Root().PersistentFlags().Lookup(f.Name) == f
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return v.Type() == "string" && v.String() == ""
}

// checkNoKeys refuses a key in place of the name of a file, before another error can repeat it.
func checkNoKeys(cmd *cobra.Command, words []string) error {
	const hint = "write it to a file with mode 0600, and name that file"
	for i, word := range words {
		name := argumentName(cmd, i)
		file, isFile := strings.CutPrefix(word, "@")
		if !isFile && (name == "VALUE" || name == "TOKEN") { // these may be secrets
			continue
		}
		if err := secret.CheckFileName(file); err != nil && !isStorePath(name, word) {
			return Usagef("%s: %w", name, err).WithHint(hint)
		}
	}
	for _, f := range flagsOf(cmd) {
		kind, _ := pflag.UnquoteUsage(f)
		if !namesFile(kind) && kind != "PATH" {
			continue
		}
		if err := secret.CheckFileName(f.Value.String()); err != nil {
			return Usagef("--%s (or %s): %w", f.Name, variableFor(cmd, f), err).WithHint(hint)
		}
	}
	return nil
}

// isStorePath reports whether an argument is a path of the store, which may have any name.
func isStorePath(name, word string) bool {
	return (name == "PATH" || name == "PREFIX" || name == "TARGET") && record.CheckPath(word) == nil
}

// namesFile reports whether a placeholder in a usage line stands for a file or directory.
func namesFile(placeholder string) bool {
	return slices.Contains([]string{"DIR", "FILE", "DEST", "TEMPLATE"}, placeholder)
}

// isNoDirectory reports whether something other than a directory has a name. It does not wait for a mount that hangs: a service has to
// start and report that.
func isNoDirectory(name string) bool {
	is, _ := stall.Read(name, func() (bool, error) {
		info, err := os.Stat(name)
		return err == nil && !info.IsDir(), nil
	})
	return is
}

// checkFiles refuses names of files and directories that only a shell would understand. It replaces a ~ at the beginning of flags.
func checkFiles(cmd *cobra.Command, words []string) error {
	for i, word := range words {
		if name := argumentName(cmd, i); namesFile(name) {
			if err := usertext.CheckFile("", word); err != nil {
				return Usagef("%s %q: %v", name, word, err)
			}
		}
	}
	for _, f := range flagsOf(cmd) {
		kind, _ := pflag.UnquoteUsage(f)
		isFile := namesFile(kind) || kind == "PATH"
		if !f.Changed || !isFile {
			continue
		}
		if f.Value.Type() == "string" {
			_ = f.Value.Set(userfile.ExpandHome(f.Value.String())) // shells leave the ~ in --dir=~/x; a string takes any text
		}
		if kind == "DIR" && f.Name != "from" && isNoDirectory(f.Value.String()) { // --from takes a file, too
			return Usagef("--%s %s: it is no directory", f.Name, f.Value)
		}
		if err := usertext.CheckFile("", f.Value.String()); err != nil && namesFile(kind) {
			return Usagef("--%s %q: %v", f.Name, f.Value, err)
		}
	}
	return nil
}
