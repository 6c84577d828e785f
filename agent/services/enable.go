//go:build linux && !client

package services

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
)

const followerUnit = "syncagent-services.service"

// CheckHost returns an error unless the host with this configuration file can follow the services of its groups.
func CheckHost(file string) error {
	switch _, err := os.Stat(systemd.Agent.RunDir); {
	case os.Geteuid() != 0:
		return api.Errorf(api.CodeDenied, "only root can let this host follow the services of its groups").WithHint("run this as root")
	case file != systemd.Agent.Config:
		return api.Errorf("usage", "services use the agent of the system, whose configuration is %s", systemd.Agent.Config).WithHint("leave out --dir and --config")
	case err != nil || !systemd.Agent.Reads(file):
		return api.Errorf("no_systemd", "services need systemd, and the units of the package")
	}
	return nil
}

// Enable opts in: it notes who this host is, and starts the agent and the follower.
func Enable(ctx context.Context, env *Env) error {
	cfg, err := protectedConfig(env)
	if errors.Is(err, fs.ErrNotExist) {
		return api.Errorf(api.CodeOf(err), "this host has no configuration: %w", err).
			WithHint("install the shared file of your fleet there, with mode 0600; without one, give --services to `syncagent init` or `syncagent join`")
	}
	if err != nil {
		return err
	}
	if err := NoteIdentity(ctx, &cfg); err != nil {
		return err
	}
	if err := startUnits(ctx); err != nil {
		return err
	}
	env.Log.Note("the agent runs, and this host follows the services of its groups")
	return nil
}

// startUnits enables the agent and the follower, and fails unless the agent then runs. systemctl also succeeds for a unit that it has
// skipped. In the build of an image, it starts nothing and agrees to every question.
func startUnits(ctx context.Context) error {
	agent := filepath.Base(systemd.Agent.Unit)
	_, err := systemd.Ctl(ctx, "--quiet", "enable", "--now", agent, followerUnit)
	if err == nil {
		_, err = systemd.Ctl(ctx, "is-active", agent)
	}
	if err != nil && ctx.Err() == nil {
		return api.Errorf(api.CodeOf(err), "the agent has not started: %s", api.ErrorOf(err).Message).WithHint("`journalctl -u syncagent` says why")
	}
	return err
}

// NoteIdentity keeps the public keys of the host and of its invitation where the agent cannot change them.
func NoteIdentity(ctx context.Context, cfg *config.Config) error {
	if err := os.MkdirAll(StateDir, 0o700); err != nil {
		return err
	}
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	m, err := readState[memory](memoryFile)
	if err != nil {
		return err
	}
	if _, err := cfg.MakeIdentity(); err != nil {
		return err
	}
	self, err := publicKeyIn(cfg.IdentityFile())
	if err != nil {
		return err
	}
	if m.Network != cfg.Network {
		m = memory{Network: cfg.Network}
	}
	if m.Host != self {
		m.Host, m.Invitations, m.Name, m.Since = self, nil, "", time.Now().UnixMilli()
	}
	invitation, err := cfg.ReadInvitation()
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err == nil && !slices.Contains(m.Invitations, publicKeyOf(invitation.Key)) {
		m.Invitations = append(m.Invitations, publicKeyOf(invitation.Key))
	}
	return writeState(memoryFile, m)
}

// Disable opts out. The services keep running, and count as made by hand. What this host has verified stays known.
func Disable(ctx context.Context, env *Env) error {
	if err := unit.Disable(ctx, followerUnit); err != nil {
		return err
	}
	if err := forgetServices(ctx, env); err != nil {
		return err
	}
	all, err := unit.ReadAll()
	if err != nil {
		return err
	}
	for _, s := range all {
		if !s.OfGroup {
			continue
		}
		if err := s.Unmark(); err != nil {
			return err
		}
	}
	_ = declare(ctx, env, nil) // nobody would probe or ever remove them; an empty list has no error
	env.Log.Note("this host no longer follows the services of its groups; those that it has keep running")
	err = unit.ReportEnd(ctx, env.Agent, followerUnit, publishedDir())
	if err != nil {
		env.Log.Warn("any registrations of those groups stay, until you repeat this command while the agent runs")
	}
	return err
}

// forgetServices takes back a trial that the follower has not finished, and leaves the units to the operator.
func forgetServices(ctx context.Context, env *Env) error {
	lock, err := lockState(ctx)
	if errors.Is(err, fs.ErrNotExist) { // the host has never opted in
		return nil
	}
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	h := &host{env: env, trust: &trust{}}
	h.memory, err = readState[memory](memoryFile)
	if err != nil {
		return nil //nolint:nilerr // a damaged memory must not keep the host from opting out
	}
	if err := h.endTrial(ctx); err != nil {
		return err
	}
	h.Services, h.Refused = nil, refusal{}
	return writeState(memoryFile, h.memory)
}
