package cli

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const rootShort = "Keep small values in sync across hosts, and write them to disk as files"

// Needs reports whether the tree that is being built has to have a top-level command. AddCommands may leave out the others.
func (env *Env) Needs(command string) bool { return !env.partial || slices.Contains(env.args, command) }

// rootForArgs returns a tree that can run the command line. If that names a command, the others may be missing. The overview, help,
// completions and the hint for an unknown command get the whole tree.
func (env *Env) rootForArgs() *cobra.Command {
	env.partial = true
	root := env.newRoot()
	cmd, _, _ := root.Find(env.args)
	if cmd != root && cmd.Name() != "help" {
		return root
	}
	env.partial = false
	return env.newRoot()
}

// newRoot returns the root command with the global flags, and the commands that env needs below it.
func (env *Env) newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:   "syncagent",
		Short: rootShort,
		Long: `syncagent keeps small values in sync across hosts, and writes them to disk as files. An agent runs
on every host. Each host can write what the policy allows, and all end up with the same data.`,
		Example: `  # On web1: create a network, and install its configuration and admin key
  syncagent init --fleet fleet --peer web1 --peer web2
  install -m 0600 fleet/* /etc/syncagent/

  # On each other host, with a copy of fleet/syncagent.yaml
  install -m 0600 syncagent.yaml /etc/syncagent/

  # On every host: start the agent, and see who has joined
  syncagent services enable
  syncagent hosts`,
		Annotations:       Manual("guide.md"),
		SilenceErrors:     true,
		SilenceUsage:      true,
		PersistentPreRunE: env.prepare,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	f := root.PersistentFlags()
	f.SortFlags = false
	f.StringVar(&env.ConfigFile, "config", "", "config `FILE` of a host or a client (default: the user's, else /etc/syncagent/syncagent.yaml)")
	f.StringVar(&env.Socket, "socket", "", "`PATH` of the agent's socket (default: api.socket of the config)")
	f.StringVar(&env.Server.Address, "server", "", "agents on other hosts: `URL,...` such as https://web1:7426; if one is down, the next is used")
	f.StringVar(&env.Server.Cert, "cert", "", "client certificate `FILE` for --server (default: created from the identity key)")
	f.StringVar(&env.Server.Key, "key-file", "", "key `FILE` of the client certificate, or an identity key")
	f.StringVar(&env.Server.CA, "ca", "", "CA certificates `FILE` to verify --server (default: the system's)")
	f.StringVarP(&env.Format, "output", "o", "", "output `FORMAT`: text or json")
	f.BoolVarP(&env.Quiet, "quiet", "q", false, "print only results, warnings and errors")
	f.BoolVarP(&env.Verbose, "verbose", "v", false, "print more details")
	DurationVar(f, &env.Timeout, "timeout", "give up after `D` (default 30s for short requests, none for streams)")
	root.SetFlagErrorFunc(env.flagFailure)
	env.Program.AddCommands(env, root)
	env.deriveArguments(root)
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		if cmd == root {
			env.printOverview(root)
		} else {
			printHelp(env.Stdout, cmd)
		}
	})
	if root.HasSubCommands() {
		env.addHelpCommand(root)
	}
	version := root.Flags().Bool("version", false, "print the version")
	overview := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *version {
			env.ShowVersion()
			return nil
		}
		return overview(cmd, args)
	}
	return root
}

// addHelpCommand adds `syncagent help`. Cobra has it only beside other commands.
func (env *Env) addHelpCommand(root *cobra.Command) {
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Short, help.Long, help.Run = "Show help for a command", "", nil
	help.Annotations = Manual("reference.md#commands")
	help.RunE = func(_ *cobra.Command, words []string) error {
		cmd, rest, err := root.Find(words)
		if err != nil {
			return err
		}
		if len(rest) > 0 {
			return cmd.Args(cmd, rest)
		}
		cmd.InitDefaultHelpFlag()
		printHelp(env.Stdout, cmd) // also without a name: the overview is for --help
		return nil
	}
}

// RareSection is the section of the help that only `syncagent help` lists, so that `syncagent --help` fits on one screen.
const RareSection = "rare"

// printOverview prints the commands that people use most.
func (env *Env) printOverview(root *cobra.Command) {
	fmt.Fprintf(env.Stdout, "%s.\n\nUsage: syncagent COMMAND\n", rootShort)
	for _, g := range root.Groups() {
		if g.ID == RareSection {
			continue
		}
		fmt.Fprintf(env.Stdout, "\n%s\n", g.Title)
		for _, cmd := range root.Commands() {
			if cmd.GroupID == g.ID {
				fmt.Fprintf(env.Stdout, "  %-11s %s\n", cmd.Name(), cmd.Short)
			}
		}
	}
	fmt.Fprint(env.Stdout, "\nEach command has --help. `syncagent help` has more commands and exit codes.\n")
}

// prepare runs before every command: it completes what the command was given, and makes the checks that all commands share.
func (env *Env) prepare(cmd *cobra.Command, words []string) error {
	env.noteGiven(cmd)
	if err := env.readArguments(cmd, words); err != nil {
		return err
	}
	known := []string{"", "text", "json"}
	if formats, ok := cmd.Annotations["formats"]; ok {
		known = append(known, strings.Fields(formats)...)
	}
	if !slices.Contains(known, env.Format) {
		return Usagef("output format %q: %s supports %s", env.Format, cmd.CommandPath(), strings.Join(known[1:], ", "))
	}
	if err := checkExclusive(cmd); err != nil {
		return err
	}
	switch s := env.Server; {
	case ClientOnly && env.fleet.err == nil && env.fleet.namedBy != "" && !env.fleet.isClient:
		return NeedsLinux("the configuration of a host").WithHint("`syncagent config client` makes a client file for --config")
	case env.fleet.isClient && env.fleet.err != nil: // Dial says what is wrong with it
	case s.Address != "" && env.Socket != "":
		return Usagef("--socket and --server exclude each other")
	case s.Address == "" && (s.Cert != "" || s.Key != "" || s.CA != ""):
		return Usagef("--cert, --key-file and --ca need --server")
	}
	if env.Timeout < 0 {
		return Usagef("--timeout %s: it cannot be negative", env.Timeout)
	}
	env.noteZones(cmd, time.Now())
	return nil
}
