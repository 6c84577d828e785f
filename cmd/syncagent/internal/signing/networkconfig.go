//go:build linux && !client

package signing

import (
	"context"
	"errors"
	"io/fs"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/userfile"
	"syncagent/internal/record"
	"syncagent/internal/sys/ioerr"
	"syncagent/internal/sys/safepath"
)

// FindNetwork returns the network of the configuration. With --server or --socket it is that of the agent, and a configuration that
// nobody named counts only if it is for the same one.
func FindNetwork(ctx context.Context, env *cli.Env) (*Network, error) {
	cfg, noConfig := env.LoadNetworkConfig()
	optional := env.HostConfig() == "" && (env.ConfigFile != "" || env.Server.Address != "" || env.Socket != "")
	if noConfig != nil && !optional {
		return nil, noConfig
	}
	n := askAgent(ctx, env)
	if api.CodeOf(n.noAgent) == api.CodeWrongNetwork { // even for commands that work without an agent
		return nil, n.noAgent
	}
	if noConfig != nil || optional && n.noAgent == nil && n.ID.String() != cfg.Network {
		return n, n.noAgent
	}
	return n, n.use(cfg)
}

// OwnNetwork returns the network of a configuration, whatever agent the flags name.
func OwnNetwork(ctx context.Context, cfg config.Config) (*Network, error) {
	n := askAgent(ctx, &cli.Env{Socket: cfg.API.Socket})
	return n, n.use(cfg)
}

// NetworkOf returns the network of a configuration whose agent does not run, with the admins that the caller has found.
func NetworkOf(cfg config.Config, admins acl.Admins) (*Network, error) {
	id, err := record.ParseNetworkID(cfg.Network)
	return &Network{ID: id, Admins: admins, Config: ConfigOf(&cfg)}, err
}

// use replaces the agent's word on the admins by the pins of a configuration, and the handovers that lead on from them.
func (n *Network) use(cfg config.Config) error {
	pins, err := cfg.Pins()
	if err != nil {
		return err
	}
	if n.noAgent != nil {
		text, _, _ := cfg.ReadFirstPolicy() // most hosts have none
		n.policy, _ = acl.ParseSigned(text)
	}
	n.Config = ConfigOf(&cfg)
	n.Admins, _ = pins.Follow(n.Chain()) // a rival changes nothing
	n.ID, err = record.ParseNetworkID(cfg.Network)
	return err
}

// LoadToken reads the token with which this host joined.
func LoadToken(cfg config.Config) (*acl.Token, error) {
	t, err := cfg.Token()
	if err == nil {
		return t, nil
	}
	code := api.Code("bad_token")
	switch {
	case errors.Is(err, fs.ErrNotExist):
		code = "file"
	case api.CodeOf(err) == api.CodeWrongNetwork:
		code = api.CodeWrongNetwork
	}
	return nil, api.Errorf(code, "token file %s: %w", cfg.TokenFile(), ioerr.Reason(err)).
		WithHint("copy it from another host, where it is beside the configuration, or run `syncagent join TOKEN` here")
}

// Save keeps the token beside the configuration: by it the host knows its network.
func (t SignedToken) Save(cfg config.Config) error {
	return userfile.Write(cfg.TokenFile(), []byte(t.Text+"\n"), 0o644)
}

// hostConfig is the LocalConfig of a host.
type hostConfig struct{ *config.Config }

// ConfigOf returns the LocalConfig of a host.
func ConfigOf(cfg *config.Config) LocalConfig { return hostConfig{cfg} }

func (cfg hostConfig) Path() string { return cfg.File }

func (cfg hostConfig) hasFirstPolicy() bool {
	return cfg.FirstPolicy != "" || len(safepath.Existing(cfg.PolicyFile())) > 0
}

func (cfg hostConfig) token() (*acl.Token, error) { return LoadToken(*cfg.Config) }

func (cfg hostConfig) onlyLoopback() bool { return len(cfg.Announce) == 0 && !AnyRemote(cfg.Listen) }

func (cfg hostConfig) tokenAddresses(ctx context.Context, env *cli.Env, given []string) []string {
	key, err := keys.Load(cfg.IdentityFile())
	if err != nil { // without a key, only the others are listed
		return shareRoom(given, cfg.Bootstrap)
	}
	self := record.KeyOf(key).String()
	var own, members []string
	for _, a := range cfg.Addresses() {
		own = append(own, withPeer(a, self))
	}
	local := &cli.Env{Program: env.Program, Socket: cfg.API.Socket} // whatever agent the flags name
	if id, err := cli.Ask(ctx, local, local.Agent().Agent.ID, &apiv1.IDRequest{}); err == nil && id.GetPeerId() == self {
		members = id.GetMembers()
	}
	return shareRoom(given, own, members, cfg.Bootstrap)
}
