//go:build !linux || client

package cli

import "syncagent/agent/client"

// ClientOnly says that the program was built without the agent and its configuration.
const ClientOnly = true

func (env *Env) dialConfigured() (*client.Client, error) {
	return nil, Usagef("this program is only a client, and needs --server").
		WithHint("--server https://HOST:7426 --ca ca.crt --key-file FILE, or the variables SYNCAGENT_SERVER, SYNCAGENT_CA and SYNCAGENT_KEY_FILE")
}

// ConfiguredNetwork returns nothing: a client has no configuration.
func (env *Env) ConfiguredNetwork() (string, error) { return "", nil }

func (env *Env) startCommand() string { return "" }

func settingVariables(bool) []string { return nil }

func settingOnlyInFile(string) string { return "" }
