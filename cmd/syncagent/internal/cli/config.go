//go:build linux && !client

package cli

import (
	"errors"
	"io/fs"
	"strings"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/systemd"
	"syncagent/internal/text/shell"
)

// ClientOnly says that the program was built without the agent and its configuration.
const ClientOnly = false

// LoadConfig reads the configuration that --config or its defaults name.
func (env *Env) LoadConfig(overrides map[string]string) (config.Config, error) {
	if err := env.CheckNoClientFile(); err != nil {
		return config.Config{}, err
	}
	cfg, err := config.Load(config.Find(env.ConfigFile), overrides)
	return cfg, env.withConfigHint(err)
}

// CheckConfig is config.Check for the file that LoadConfig reads.
func (env *Env) CheckConfig() (config.Config, error) {
	cfg, err := config.Check(config.Find(env.ConfigFile))
	return cfg, env.withConfigHint(err)
}

func (env *Env) withConfigHint(err error) error {
	if errors.Is(err, fs.ErrNotExist) && env.IsRemote() {
		return api.ErrorOf(err).WithHint(hintNotRemote)
	}
	return err
}

// hintNotRemote replaces the advice to found or join a network on a machine that only uses the agent of another host.
const hintNotRemote = "this command needs the files of a host, which --server does not give: run it on a host of the network, or name its file with --config"

// OptionalConfig is LoadConfig for commands that also work without a configuration: it then returns the defaults. A file that --config
// names must exist. A client file counts as none, and so does the private file of a fleet: the socket decides what other users may do.
func (env *Env) OptionalConfig() (config.Config, error) {
	if env.fleet.isClient {
		return config.Default(), nil
	}
	cfg, err := env.LoadConfig(nil)
	private := errors.Is(err, fs.ErrPermission) && config.Find(env.ConfigFile) == config.SystemFile
	if (errors.Is(err, fs.ErrNotExist) || private) && env.ConfigFile == "" {
		return config.Default(), nil
	}
	return cfg, err
}

// LoadNetworkConfig reads the configuration of a host that is part of a network.
func (env *Env) LoadNetworkConfig() (config.Config, error) {
	cfg, err := env.LoadConfig(nil)
	if err != nil || cfg.Network != "" {
		return cfg, err
	}
	hint := "`syncagent init` creates a network, `syncagent join TOKEN` joins one"
	if env.IsRemote() {
		hint = hintNotRemote
	}
	return cfg, api.Errorf(api.CodeBadConfig, "%s: this host belongs to no network yet", cfg.File).WithHint("%s", hint)
}

// PageAddress returns the URL of this host's status page. It is empty if there is no page, or if the flags name another agent.
func (env *Env) PageAddress() string {
	cfg, err := env.LoadConfig(nil)
	if err != nil || cfg.API.HTTP == "" || env.Socket != "" || env.Server.Address != "" {
		return ""
	}
	return "http://" + strings.Replace(cfg.API.HTTP, "0.0.0.0", "localhost", 1) + "/"
}

// DialForFiles is Dial for commands that keep files up to date. They need a valid configuration, because it names the agent's own
// directories, where they must not write.
func (env *Env) DialForFiles() (*client.Client, error) {
	if env.Server.Address == "" && env.Socket == "" {
		if _, err := env.OptionalConfig(); err != nil {
			return nil, err
		}
	}
	return env.Dial()
}

// dialConfigured returns a client of the agent that the configuration names.
func (env *Env) dialConfigured() (*client.Client, error) {
	cfg, err := env.OptionalConfig()
	if err != nil {
		socket := config.Socket(config.Find(env.ConfigFile))
		if socket == "" {
			return nil, err
		}
		env.Warn("%v", err)
		env.Hint("this command continues, because it only needs the socket; an agent that starts or reloads now refuses the file")
		return env.dialSocket(socket)
	}
	if env.ConfigFile != "" && env.fleet.err != nil && cfg.Network != "" { // as for a pipe, which only this has read
		if err := env.RequireNetwork(cfg.Network, env.ConfigFile); err != nil {
			return nil, err
		}
	}
	return env.dialSocket(cfg.API.Socket)
}

// startCommand returns the command that starts the agent of this host, or nothing if that is unknown.
func (env *Env) startCommand() string {
	switch file := env.ConfigFile; {
	case systemd.Agent.Reads(config.Find(file)):
		return systemd.Agent.Prepare() + "systemctl start syncagent"
	case file != "" && env.Socket == "" && env.Server.Address == "":
		return "syncagent agent --config " + shell.Quote(file)
	}
	return ""
}

// ConfiguredNetwork returns the network that the command names, or else that of this host's configuration, or nothing.
func (env *Env) ConfiguredNetwork() (string, error) {
	if env.fleet.network != "" {
		return env.fleet.network, nil
	}
	cfg, err := env.OptionalConfig()
	return cfg.Network, err
}

// settingVariables lists the variables for settings that the agent reads, or else those that other commands read.
func settingVariables(ofAgent bool) (names []string) {
	if !ofAgent {
		return []string{config.EnvName("api.socket")}
	}
	for _, key := range config.SettingKeys() {
		names = append(names, config.EnvName(key))
	}
	return names
}

// settingOnlyInFile returns the setting that a variable is named after, if no variable can set it.
func settingOnlyInFile(variable string) string {
	for _, key := range config.FileKeys() {
		if variable == config.EnvName(key) {
			return key
		}
	}
	return ""
}
