//go:build !linux || client

package cli

import "syncagent/agent/client"

// ClientOnly says that the program was built without the agent and its configuration.
const ClientOnly = true

func (env *Env) dialConfigured() (*client.Client, error) {
	if env.fleet.err != nil {
		return nil, env.fleet.err
	}
	return nil, Usagef("this program is only a client, and needs --server").
		WithHint("--server https://HOST:7426 --ca ca.crt --key-file FILE, or --config with a file of `syncagent config client`")
}

// ConfiguredNetwork returns the network that the command names, or nothing.
func (env *Env) ConfiguredNetwork() (string, error) { return env.fleet.network, nil }

func (env *Env) startCommand() string { return "" }

func settingVariables(bool) []string { return nil }

func settingOnlyInFile(string) string { return "" }
