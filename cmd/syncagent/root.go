package main

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"syncagent/agent/client"
)

// cli is one run of the program: where it reads and writes, and the global flags.
type cli struct {
	stdin  *input
	stdout *output
	stderr io.Writer

	configFile string
	socket     string
	server     client.Target // zero: use the socket
	output     string
	quiet      bool
	verbose    bool
	timeout    time.Duration

	client *client.Client // what agent returns, once it was called
}

const rootShort = "Keep small values in sync across hosts, and write them to disk as files"

func (c *cli) rootCmd() *cobra.Command {
	root := &cobra.Command{
		Use:   "syncagent",
		Short: rootShort,
		Long: `syncagent keeps small values in sync across hosts, and writes them to disk as files.

An agent runs on every host. Every host can write what the policy allows, and all hosts end up
with the same data. To get started:

  syncagent init            on the first host: prints a token
  syncagent join TOKEN      on every other host: prints a line for ` + "`syncagent acl admit`" + `
  syncagent agent           on every host: runs the agent

Every flag can also be set by an environment variable: SYNCAGENT_SOCKET for the global flag
--socket, SYNCAGENT_PUT_MODE for --mode of put, and so on. Flags override the environment, and
the environment overrides the config file.

Exit codes: 0 success, 1 error, 2 invalid usage, path, value, config or policy, 3 not found,
4 denied, 5 agent unreachable, 6 precondition failed, 7 stored, but not yet by as many agents
as requested, 8 some of many failed, 130 interrupted.`,
		SilenceErrors:     true,
		SilenceUsage:      true,
		PersistentPreRunE: c.prepare,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	f := root.PersistentFlags()
	f.SortFlags = false
	f.StringVar(&c.configFile, "config", "", "config `FILE` (default: the user's, else /etc/syncagent/syncagent.yaml)")
	f.StringVar(&c.socket, "socket", "", "`PATH` of the agent's socket (default: api.socket of the config)")
	f.StringVar(&c.server.Address, "server", "", "agents on other hosts: `URL,...` such as https://web1:7426; if one is down, the next is used")
	f.StringVar(&c.server.Cert, "cert", "", "client certificate `FILE` for --server (default: created from the identity key)")
	f.StringVar(&c.server.Key, "key-file", "", "key `FILE` of the client certificate, or an identity key")
	f.StringVar(&c.server.CA, "ca", "", "CA certificates `FILE` to verify --server (default: those of the system)")
	f.StringVarP(&c.output, "output", "o", "", "output `FORMAT`: text or json")
	f.BoolVarP(&c.quiet, "quiet", "q", false, "print results and errors only")
	f.BoolVarP(&c.verbose, "verbose", "v", false, "print more details")
	durationVar(f, &c.timeout, "timeout", "give up after `D` (default 30s for short requests, none for streams)")
	root.SetFlagErrorFunc(flagFailure)
	root.AddGroup(
		&cobra.Group{ID: "data", Title: "Read and write:"},
		&cobra.Group{ID: "setup", Title: "Set up and run:"},
		&cobra.Group{ID: "look", Title: "Is everything in step?"},
		&cobra.Group{ID: rare, Title: "Less often:"},
	)
	c.addCommands(root)
	whole := root.HelpFunc()
	root.SetHelpFunc(func(cmd *cobra.Command, words []string) {
		if cmd == root {
			c.printOverview(root)
		} else {
			whole(cmd, words)
		}
	})
	root.SetHelpCommandGroupID(rare)
	root.InitDefaultHelpCmd()
	help, _, _ := root.Find([]string{"help"})
	help.Short, help.Long, help.Run = "Show help for a command", "", nil
	help.RunE = func(_ *cobra.Command, words []string) error {
		cmd, rest, err := root.Find(words)
		if err != nil {
			return err
		}
		if len(rest) > 0 {
			return cmd.Args(cmd, rest)
		}
		cmd.InitDefaultHelpFlag()
		whole(cmd, nil) // also without a name: the overview is for --help
		return nil
	}
	version := root.Flags().Bool("version", false, "print the version")
	overview := root.RunE
	root.RunE = func(cmd *cobra.Command, args []string) error {
		if *version {
			return c.runVersion(cmd.Context(), nil, none{})
		}
		return overview(cmd, args)
	}
	return root
}

// rare is the group of commands that only `syncagent help` lists, so that `syncagent --help` fits on one screen.
const rare = "rare"

// printOverview prints the commands that people use most.
func (c *cli) printOverview(root *cobra.Command) {
	fmt.Fprintf(c.stdout, "%s.\n\nUsage: syncagent COMMAND\n", rootShort)
	for _, g := range root.Groups() {
		if g.ID == rare {
			continue
		}
		fmt.Fprintf(c.stdout, "\n%s\n", g.Title)
		for _, cmd := range root.Commands() {
			if cmd.GroupID == g.ID {
				fmt.Fprintf(c.stdout, "  %-11s %s\n", cmd.Name(), cmd.Short)
			}
		}
	}
	fmt.Fprint(c.stdout, "\n`syncagent COMMAND --help` explains a command.\n"+
		"`syncagent help` has the first steps, more commands, flags and the exit codes.\n")
}

// prepare runs before every command: it completes what the command was given, and makes the checks that all commands share.
func (c *cli) prepare(cmd *cobra.Command, words []string) error {
	if err := c.readArguments(cmd, words); err != nil {
		return err
	}
	known := []string{"", "text", "json"}
	if formats, ok := cmd.Annotations["formats"]; ok {
		known = append(known, strings.Fields(formats)...)
	}
	if !slices.Contains(known, c.output) {
		return usagef("output format %q: %s supports %s", c.output, cmd.CommandPath(), strings.Join(known[1:], ", "))
	}
	if err := checkExclusive(cmd); err != nil {
		return err
	}
	switch s := c.server; {
	case s.Address != "" && c.socket != "":
		return usagef("--socket and --server exclude each other")
	case s.Address == "" && (s.Cert != "" || s.Key != "" || s.CA != ""):
		return usagef("--cert, --key-file and --ca need --server")
	}
	if c.timeout < 0 {
		return usagef("--timeout %s: it cannot be negative", c.timeout)
	}
	return nil
}

// envName returns SYNCAGENT_FLAG for a global flag and SYNCAGENT_COMMAND_FLAG for a command's own.
func envName(cmd *cobra.Command, f *pflag.Flag) string {
	words := []string{cmd.Root().Name(), f.Name}
	if cmd.Root().PersistentFlags().Lookup(f.Name) != f {
		words = append(strings.Fields(cmd.CommandPath()), f.Name)
	}
	return strings.ToUpper(strings.ReplaceAll(strings.Join(words, "_"), "-", "_"))
}
