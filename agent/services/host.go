//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"syncagent/agent/api"
	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/keys"
	"syncagent/internal/record"
)

// host is this host, while the state is locked.
type host struct {
	*trust
	report
	env    *Env
	cfg    config.Config
	groups []string
	doubt  error // why the groups may be out of date
	forced bool  // no service can refuse the trial, see confirmed.go
	// nearHandMade says that a service lies in or around what was set up by hand. Whether the two clash depends on their files.
	nearHandMade bool
}

// withHost calls fn with the verified groups of this host, and keeps what it has changed, also if it fails. If the groups are not known,
// fn is not called, so nothing changes.
func withHost(ctx context.Context, env *Env, fn func(*host) error) error {
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	h := &host{env: env, trust: &trust{}}
	h.report, _ = readState[report](reportFile) // it is written anew
	if err := h.resume(ctx); err != nil {
		return h.stay(err)
	}
	shown, err := ask(ctx, env, env.Agent.Policy.Show, &apiv1.ShowRequest{})
	if err != nil {
		return fmt.Errorf("%w: %w", errNoAgent, err)
	}
	if err := h.load(shown); err != nil {
		return h.stay(err)
	}
	return errors.Join(fn(h), h.save())
}

// resume reads the memory, and ends a trial that a crash has interrupted. That comes first: the files of a refused service must go
// even if the agent does not start.
func (h *host) resume(ctx context.Context) (err error) {
	h.memory, err = readState[memory](memoryFile)
	if err != nil {
		return err
	}
	if err := h.endTrial(ctx); err != nil {
		return err
	}
	return h.adoptUnits()
}

// stay reports why nothing can change.
func (h *host) stay(why error) error {
	h.Waits = nil
	h.NotRun = "the services stay as they are: " + brief(why)
	return errors.Join(why, writeState(reportFile, h.report))
}

// errNoAgent: the agent is down or has no policy, and has its own alarms for that.
var errNoAgent = errors.New("the agent shows no policy")

func (h *host) load(shown *apiv1.ShowResponse) (err error) {
	h.cfg, err = protectedConfig(h.env)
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
	h.trust, err = newTrust(h.memory, network, pins, floor)
	if err != nil {
		return err
	}
	h.doubt = h.takePolicy(shown.GetSigned())
	h.Name = cmp.Or(h.name(shown.GetGuests()), h.Name)
	if now, err := publicKeyIn(h.cfg.IdentityFile()); err == nil && now != h.Host {
		h.doubt = errors.New("this host has another identity than when it opted in: if that is right, run `syncagent services enable`")
	}
	if err := writeState(memoryFile, h.memory); err != nil { // also a policy that removes this host must not be undone
		return err
	}
	h.groups, err = h.trust.groups()
	if err != nil {
		return cmp.Or(h.doubt, h.unnotedInvitation(), err)
	}
	if len(h.groupsAmong(h.Groups)) < len(h.groups) {
		h.Entered = time.Now().UnixMilli()
	}
	h.Groups = h.groups
	return nil
}

// unnotedInvitation returns an error if this host has got another invitation since it opted in. Root does not take that by itself: the
// agent's user may be able to write its file.
func (h *host) unnotedInvitation() error {
	invitation, unread := h.cfg.ReadInvitation()
	if unread == nil && !slices.Contains(h.Invitations, publicKeyOf(invitation.Key)) {
		return fmt.Errorf("%w by the invitation that it opted in with, and it has another one now: if that is right, run `syncagent services enable`", errNoMember)
	}
	return nil
}

func (h *host) save() error {
	return errors.Join(writeState(memoryFile, h.memory), writeState(reportFile, h.report))
}

// protectedConfig reads the configuration, which names the admins, unless another user than root can change it.
func protectedConfig(env *Env) (config.Config, error) {
	if _, err := readProtected(config.Find(env.ConfigFile)); err != nil {
		return config.Config{}, err
	}
	cfg, err := config.Load(config.Find(env.ConfigFile), nil)
	if err == nil && cfg.Network == "" {
		return cfg, api.Errorf(api.CodeBadConfig, "%s: this host belongs to no network yet", cfg.File).
			WithHint("`syncagent init` creates a network, `syncagent join TOKEN` joins one")
	}
	return cfg, err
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

// brief returns what other hosts may see of an error.
func brief(err error) string {
	if f, ok := errors.AsType[*failure](err); ok {
		return f.brief
	}
	return oneLine(err)
}

func oneLine(err error) string { return strings.Join(strings.Fields(err.Error()), " ") }
