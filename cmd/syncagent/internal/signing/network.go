package signing

import (
	"context"

	"syncagent/acl"
	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/record"
)

// Network is what a command needs to know in order to sign for a network.
type Network struct {
	ID     record.NetworkID
	Admins acl.Admins
	Config LocalConfig // nil: this machine has none for the network

	policy  *acl.Signed     // in force; nil if there is none
	genesis *record.Genesis // as the agent says, if it fits ID
	noAgent error           // why the agent did not answer; then policy is the copy beside the configuration
}

// LocalConfig is the configuration of a host of the network, on this machine.
type LocalConfig interface {
	Path() string
	AdminKeyFile() string
	PolicyFile() string
	hasFirstPolicy() bool       // in its settings, or in PolicyFile
	token() (*acl.Token, error) // with which the host joined
	tokenAddresses(ctx context.Context, env *cli.Env, given []string) []string
	onlyLoopback() bool // no other host is meant to reach this one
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
		trust, err = log.GetTrust(), logErr
	}
	switch {
	case err != nil:
		n.noAgent = err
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
	n.Admins, err = acl.Pin(n.ID, pinned).Follow(acl.Handovers([]byte(trust.GetHandovers())))
	if trust.GetFixed() {
		n.Admins = n.Admins.Fixed()
	}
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
		t, err := n.Config.token()
		if err != nil {
			return record.Genesis{}, err
		}
		return t.Genesis, nil
	}
	if n.genesis == nil {
		return record.Genesis{}, api.Errorf("bad_token", "the agent does not say how its network was created: its host has no network.token").
			WithHint("name another agent, or run this on a host of the network")
	}
	return *n.genesis, nil
}

// Chain returns the handovers that the next policy carries.
func (n *Network) Chain() []acl.Handover { return n.Admins.Chain(n.policy) }
