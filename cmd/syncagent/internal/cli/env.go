package cli

import (
	"context"
	"io"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/internal/sys/interrupt"
	"syncagent/internal/text/printable"
)

// Env is the environment of one run of the program: its streams, its global flags and its client of the agent.
type Env struct {
	Program Program

	Stdin     *Input
	Stdout    *Output
	Stderr    io.Writer // for messages; they pass through package printable
	RawStderr io.Writer // for progress lines, which move the cursor, and for loggers, which escape their own text

	ConfigFile string        // --config; empty: the default locations
	Socket     string        // --socket; empty: api.socket of the configuration
	Server     client.Target // --server and its certificates; zero: use the socket
	Format     string        // --output
	Quiet      bool          // --quiet
	Verbose    bool          // --verbose
	Timeout    time.Duration // --timeout; 0: the default of each request
	Deadline   time.Time     // of all waits together; zero: Timeout counts for each

	fleet           fleet          // that the command means
	args            []string       // the command line, without the name of the program
	partial         bool           // the tree has only the commands that args name
	client          *client.Client // set by the first call of Agent
	dialed          bool           // Dial was called
	given, givenOwn []string       // the flags on the command line: all, and those that are not global
	defaultAdminKey bool           // --admin-key comes from AdminKeyVariable or a client file
	interrupted     *api.Error     // set by IfInterrupted; nil: an interruption leaves nothing under way
}

// NewEnv returns an environment with these streams and no flags set. Reads of stdin end when ctx does.
func NewEnv(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) *Env {
	return &Env{Stdin: &Input{ctx, stdin}, Stdout: newOutput(stdout), Stderr: printable.Writer{To: stderr}, RawStderr: stderr}
}

// Aside returns an environment with the same agent that prints no results, and sends its messages elsewhere.
func (env *Env) Aside(messages io.Writer) *Env {
	env.Agent() // so that both share the client
	aside := *env
	aside.Stdout, aside.Stderr = newOutput(io.Discard), messages
	return &aside
}

// IfInterrupted sets what the error of an interruption says from now on: what continues without the command, and a hint for the next step.
func (env *Env) IfInterrupted(what, hint string) {
	env.interrupted = api.Errorf("interrupted", "interrupted: %s", what).WithHint("%s", hint)
}

// Resume returns a context that only the next signal ends, and binds standard input to it. It is for a command that has run another
// program, for which the signals so far were meant.
func (env *Env) Resume(ctx context.Context) (_ context.Context, stop func()) {
	ctx, stop = interrupt.Context(context.WithoutCancel(ctx))
	env.Stdin = &Input{ctx, env.Stdin.r}
	return ctx, stop
}

// ConfigOverrides returns the settings that the global flags override, for LoadConfig.
func (env *Env) ConfigOverrides() map[string]string {
	o := map[string]string{}
	if env.Verbose {
		o["log.level"] = "debug"
	}
	if env.Socket != "" {
		o["api.socket"] = env.Socket
	}
	return o
}

// LogLevel returns the log level of long-running commands, as --verbose and --quiet set it.
func (env *Env) LogLevel() string {
	switch {
	case env.Verbose:
		return "debug"
	case env.Quiet:
		return "error"
	}
	return "info"
}
