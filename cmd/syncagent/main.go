// Command syncagent runs an agent and talks to one.
//
// Each command is a file of its name (old names are in oldnames.go), and nothing else has to know of it. There command() gets its place in the help, its function
// runNAME, its help and its flags, which fill a struct of options. A test can call runNAME with such a struct. All commands share the
// struct cli: input, output, global flags, and the client of the agent. How many arguments a command takes, and how they are completed,
// follows from its usage line. The formats of import and export are in internal/convert.
//
// A command that writes values embeds writeOptions, and makes a writer of them. Results are printed by show, showEach and showTable,
// which know the forms of --output. Errors are an api.Error. The table in failure.go maps its code to an exit code.
//
// Commands, flags, exit codes and JSON keys are released: users have scripts that depend on them.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"syncagent/agent/config"
)

func main() {
	os.Exit(run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
}

// run executes one command line and returns its exit code. The first SIGINT or SIGTERM cancels the context of the command,
// the second kills the process.
func run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)

	c := &cli{stdin: &input{ctx, stdin}, stdout: &output{w: stdout}, stderr: stderr}
	root := c.rootCmd()
	root.SetArgs(args)
	root.SetIn(c.stdin)
	root.SetOut(c.stdout)
	root.SetErr(stderr)
	cmd, err := root.ExecuteContextC(ctx)
	if c.stdout.err != nil {
		err = fmt.Errorf("print result: %w", c.stdout.err)
	}
	if err == nil {
		return exitOK
	}
	e := classify(ctx, err)
	if e.Code == "usage" && e.Hint == "" {
		e = e.WithHint("see `%s --help`", cmd.CommandPath())
	}
	const eitherStart = "syncagent agent (systemctl start syncagent)"
	switch file := c.configFile; {
	case agentService.reads(config.Find(file)):
		e.Hint = strings.Replace(e.Hint, eitherStart, "systemctl start syncagent", 1)
	case file != "" && c.socket == "" && c.server.Address == "":
		e.Hint = strings.Replace(e.Hint, eitherStart, "syncagent agent --config "+file, 1)
	}
	hosts, _ := errors.AsType[hostProgressError](err)
	printError(stderr, e, hosts, c.wantsJSON(args))
	return exitCode(e)
}
