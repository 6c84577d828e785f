//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"strings"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/crdtstore/record"
)

// host is this host, while the state is locked.
type host struct {
	*trust
	report
	env    *cli.Env
	cfg    config.Config
	groups []string
	doubt  error // why the groups may be out of date
}

// withHost calls fn with the verified groups of this host, and keeps what it has changed, also if it fails. If the groups are not known,
// fn is not called, so nothing changes.
func withHost(ctx context.Context, env *cli.Env, fn func(*host) error) error {
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	shown, err := cli.Ask(ctx, env, env.Agent().Policy.Show, &apiv1.ShowRequest{})
	if err != nil {
		return fmt.Errorf("%w: %w", errNoAgent, err)
	}
	h := &host{env: env}
	h.report, _ = readState[report](reportFile) // it is written anew
	if err := h.load(shown.GetSigned()); err != nil {
		h.NotRun = "the services stay as they are: " + oneLine(err)
		return errors.Join(err, writeState(reportFile, h.report))
	}
	return errors.Join(fn(h), h.save())
}

// errNoAgent: the agent is down or has no policy, and has its own alarms for that.
var errNoAgent = errors.New("the agent shows no policy")

func (h *host) load(policy []byte) (err error) {
	h.cfg, err = protectedConfig(h.env)
	if err != nil {
		return err
	}
	m, err := readState[memory](memoryFile)
	if err != nil {
		return err
	}
	network, _, err := h.cfg.Trust()
	if err != nil {
		return err
	}
	pins, err := h.cfg.Pins()
	if err != nil {
		return err
	}
	floor, _, err := h.cfg.PolicyFloor()
	if err != nil {
		return err
	}
	h.trust, err = newTrust(m, network, pins, floor)
	if err != nil {
		return err
	}
	h.doubt = h.takePolicy(policy)
	if now, err := publicKeyIn(h.cfg.IdentityFile()); err == nil && now != h.Host {
		h.doubt = errors.New("this host has another identity than when it opted in: if that is right, run `syncagent services enable`")
	}
	if err := writeState(memoryFile, h.memory); err != nil { // also a policy that removes this host must not be undone
		return err
	}
	h.groups, err = h.trust.groups()
	if err != nil {
		return cmp.Or(h.doubt, err)
	}
	return nil
}

func (h *host) save() error {
	return errors.Join(writeState(memoryFile, h.memory), writeState(reportFile, h.report))
}

// protectedConfig reads the configuration, which names the admins, unless another user than root can change it.
func protectedConfig(env *cli.Env) (config.Config, error) {
	if _, err := readProtected(config.Find(env.ConfigFile)); err != nil {
		return config.Config{}, err
	}
	return env.LoadNetworkConfig()
}

// publicKeyIn returns the public half of the key in a file. It is computed, so the file cannot name a key that its writer does not have.
func publicKeyIn(file string) (string, error) {
	key, err := keys.Load(file)
	if err != nil {
		return "", err
	}
	return publicKeyOf(key), nil
}

func publicKeyOf(key ed25519.PrivateKey) string {
	return record.KeyOf(ed25519.NewKeyFromSeed(key.Seed())).String()
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
