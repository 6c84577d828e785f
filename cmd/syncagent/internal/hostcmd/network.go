package hostcmd

import (
	"context"
	"os"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
)

// Network is what a command needs to know in order to sign for a network.
type Network struct {
	ID      record.NetworkID
	Admins  acl.Admins     // has no keys if there is no configuration and the agent is too old to say
	Config  *config.Config // nil: this machine has none for the network
	Follows bool           // the agent is of a release that follows handovers

	policy  *acl.Signed     // in force; nil if there is none
	genesis *record.Genesis // as the agent says, if it fits ID
	noAgent error           // why the agent did not answer; then policy is the copy beside the configuration
}

// FindNetwork returns the network of the configuration. With --server or --socket it is that of the agent, and a configuration that
// nobody named counts only if it is for the same one.
func FindNetwork(ctx context.Context, env *cli.Env) (*Network, error) {
	cfg, noConfig := env.LoadNetworkConfig()
	optional := env.ConfigFile == "" && (env.Server.Address != "" || env.Socket != "")
	if noConfig != nil && !optional {
		return nil, noConfig
	}
	n := askAgent(ctx, env)
	if noConfig != nil || optional && n.noAgent == nil && n.ID.String() != cfg.Network {
		return n, n.noAgent
	}
	return n, n.use(cfg)
}

// ownNetwork returns the network of a configuration, whatever agent the flags name.
func ownNetwork(ctx context.Context, cfg config.Config) (*Network, error) {
	n := askAgent(ctx, &cli.Env{Socket: cfg.API.Socket})
	return n, n.use(cfg)
}

// NetworkOf returns the network of a configuration whose agent does not run, with the admins that the caller has found.
func NetworkOf(cfg config.Config, admins acl.Admins) (*Network, error) {
	id, err := record.ParseNetworkID(cfg.Network)
	return &Network{ID: id, Admins: admins, Config: &cfg}, err
}

// askAgent returns the network as the agent describes it.
func askAgent(ctx context.Context, env *cli.Env) *Network {
	n := &Network{}
	shown, err := cli.Ask(ctx, env, env.Agent().Policy.Show, &apiv1.ShowRequest{})
	trust := shown.GetTrust()
	switch {
	case err == nil:
		n.policy, err = acl.ParseSigned(shown.GetSigned())
	case api.CodeOf(err) == api.CodeNoPolicy:
		log, logErr := cli.Ask(ctx, env, env.Agent().Policy.Log, &apiv1.LogRequest{})
		trust = log.GetTrust()
		if trust != nil || logErr != nil {
			err = logErr
		}
	}
	switch {
	case err != nil:
		n.noAgent = err
	case trust == nil:
		n.ID = n.policy.Network
	default:
		n.noAgent = n.take(trust)
	}
	return n
}

func (n *Network) take(trust *apiv1.Trust) (err error) {
	n.ID, err = record.ParseNetworkID(trust.GetNetwork())
	if err != nil {
		return err
	}
	pinned, err := acl.ParsePeerIDs(trust.GetPinned())
	if err != nil {
		return err
	}
	if g, err := record.ParseGenesis(trust.GetGenesis()); err == nil && g.ID() == n.ID {
		n.genesis = &g
	}
	n.Follows = true
	n.Admins, err = acl.Pin(n.ID, pinned).Follow(acl.Handovers([]byte(trust.GetHandovers())))
	if trust.GetFixed() {
		n.Admins = n.Admins.Fixed()
	}
	return err
}

// use replaces the agent's word on the admins by the pins of a configuration, and the handovers that lead on from them.
func (n *Network) use(cfg config.Config) error {
	pins, err := cfg.Pins()
	if err != nil {
		return err
	}
	if n.noAgent != nil {
		text, _ := os.ReadFile(cfg.PolicyFile()) // most hosts have none
		n.policy, _ = acl.ParseSigned(text)
	}
	n.Config = &cfg
	n.Admins, _ = pins.Follow(n.Chain()) // a rival changes nothing
	n.ID, err = record.ParseNetworkID(cfg.Network)
	return err
}

// proven returns the admins that do not rest on the word of the agent, which may be on a stolen host.
func (n *Network) proven() acl.Admins {
	if n.Config != nil {
		return n.Admins
	}
	if n.genesis == nil {
		return acl.Pin(n.ID, nil)
	}
	admins, _ := acl.Pin(n.ID, n.genesis.Admins).Follow(n.Chain()) // a rival changes nothing
	return admins
}

// Genesis returns what the network was created from. Every token contains it.
func (n *Network) Genesis() (record.Genesis, error) {
	if n.Config != nil {
		t, err := LoadToken(*n.Config)
		if err != nil {
			return record.Genesis{}, err
		}
		return t.Genesis, nil
	}
	if n.genesis == nil {
		return record.Genesis{}, api.Errorf("bad_token", "the agent does not say how its network was created: it is of an earlier release, or its host has no network.token").
			WithHint("name another agent, or run this on a host of the network")
	}
	return *n.genesis, nil
}

// Chain returns the handovers that the next policy carries.
func (n *Network) Chain() []acl.Handover { return n.Admins.Chain(n.policy) }
