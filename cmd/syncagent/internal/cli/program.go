package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/spf13/cobra"

	"syncagent/internal/sys/interrupt"
	"syncagent/internal/sys/logpipe"
)

// Program is a tree of commands. Package main has the whole tree; a test can run a part of it.
type Program struct {
	Version     string // set by the linker; empty: take it from the build information
	AddCommands func(env *Env, root *cobra.Command)
	Transport   http.RoundTripper // for tests: it carries all calls in place of the connection to the agent; may be nil
	Poll        time.Duration     // for tests in virtual time: mirrors look for local changes this often, in place of inotify; may be 0
	Service     string            // for tests that run services in one process: the name that a unit has from its environment; may be empty
}

// Root returns a new tree of all commands, for listing them and their flags. It cannot be executed.
func (p Program) Root() *cobra.Command { return (&Env{Program: p}).newRoot() }

// Run executes one command line and returns its exit code. The first SIGINT or SIGTERM cancels the context of the command,
// the second kills the process.
func (p Program) Run(ctx context.Context, args []string, stdin io.Reader, stdout, stderr io.Writer) int {
	ctx, stop := interrupt.Context(ctx)
	defer stop()

	env := NewEnv(ctx, stdin, stdout, stderr)
	env.Program = p
	env.args = args
	defer env.flushLog()
	root := env.rootForArgs()
	root.SetArgs(args)
	root.SetIn(env.Stdin)
	root.SetOut(env.Stdout)
	root.SetErr(env.Stderr)
	cmd, err := root.ExecuteContextC(ctx)
	env.Stdout.flush()
	if env.Stdout.err != nil {
		err = fmt.Errorf("print result: %w", env.Stdout.err)
	}
	if err == nil {
		env.warnIgnoredGlobals()
		return ExitOK
	}
	e := Classify(ctx, err)
	if e.Code == "interrupted" && env.interrupted != nil {
		e = env.interrupted
	}
	if e.Code == "usage" && e.Hint == "" {
		e = e.WithHint("see `%s --help`", cmd.CommandPath())
	}
	hosts, _ := errors.AsType[HostProgressError](err)
	printError(env.Stderr, e, hosts, env.wantsJSON(args), env.errorWidth(hosts))
	return ExitCode(e)
}

// errorWidth returns the width at which an error is wrapped, or 0. Only a failed wait is: the hints of others have commands to copy.
func (env *Env) errorWidth(hosts HostProgressError) int {
	if hosts == nil {
		return 0
	}
	return env.StderrWidth()
}

// flushLog waits briefly for the last lines of a daemon.
func (env *Env) flushLog() {
	if log, ok := env.RawStderr.(*logpipe.Writer); ok {
		log.Flush()
	}
}
