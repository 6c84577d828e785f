package cli

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"strings"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/internal/printable"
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

	client          *client.Client // set by the first call of Agent
	dialed          bool           // Dial was called
	given, givenOwn []string       // the flags on the command line: all, and those that are not global
}

// NewEnv returns an environment with these streams and no flags set. Reads of stdin end when ctx does.
func NewEnv(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer) *Env {
	return &Env{Stdin: &Input{ctx, stdin}, Stdout: newOutput(stdout), Stderr: printable.Writer{To: stderr}, RawStderr: stderr}
}

// LoadConfig reads the configuration that --config or its defaults name.
func (env *Env) LoadConfig(overrides map[string]string) (config.Config, error) {
	return config.Load(config.Find(env.ConfigFile), overrides)
}

// OptionalConfig is LoadConfig for commands that also work without a configuration: it then returns the defaults. A file that --config
// names must exist.
func (env *Env) OptionalConfig() (config.Config, error) {
	cfg, err := env.LoadConfig(nil)
	if errors.Is(err, fs.ErrNotExist) && env.ConfigFile == "" {
		return config.Default(), nil
	}
	return cfg, err
}

// LoadNetworkConfig reads the configuration of a host that is part of a network.
func (env *Env) LoadNetworkConfig() (config.Config, error) {
	cfg, err := env.LoadConfig(nil)
	if err == nil && cfg.Network == "" {
		err = api.Errorf(api.CodeBadConfig, "%s: this host belongs to no network yet", cfg.File).
			WithHint("`syncagent init` creates a network, `syncagent join TOKEN` joins one")
	}
	return cfg, err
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

// PageAddress returns the URL of this host's status page. It is empty if there is no page, or if the flags name another agent.
func (env *Env) PageAddress() string {
	cfg, err := env.LoadConfig(nil)
	if err != nil || cfg.API.HTTP == "" || env.Socket != "" || env.Server.Address != "" {
		return ""
	}
	return "http://" + strings.Replace(cfg.API.HTTP, "0.0.0.0", "localhost", 1) + "/"
}
