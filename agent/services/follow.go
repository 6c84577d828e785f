//go:build linux && !client

package services

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"syncagent/agent/api"
	"syncagent/agent/client"
	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/internal/alarmcode"
	"syncagent/internal/holdup"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// Tests shorten these.
var (
	Hold         = 2 * time.Second // short: Make has seen the services work before it begins
	LookInterval = 5 * time.Second // how soon a change of groups or of a clash is noticed
)

// firstInterval is LookInterval while a new host waits for its policy.
const firstInterval = 200 * time.Millisecond

// lockInterval is LookInterval while a trial waits for a restart lock. The agent forgets a wish that is not repeated.
const lockInterval = time.Second

// Follow keeps the services of this host equal to those of its groups, until ctx ends. The mirror brings new files. This loop follows
// what changes beside them: the groups of the host, and the services that are made by hand.
// The mirror gets client, which must not be env.Agent.
func Follow(ctx context.Context, env *Env, client *client.Client, log *slog.Logger) error {
	mirrors.ForFiles(client)
	var running *follower
	defer func() { running.stop(context.Cause(ctx)) }()
	left := &leftovers{agent: client}
	defer left.close()
	locks := &gate{ctx: ctx, env: env}
	probers := newProbers(env, log)
	defer probers.Stop()
	started, logged := false, ""
	for {
		var groups []string
		var registrations []spec.Registration
		known, waitsForLock := false, false
		var unseen error // why leftovers may be missing from the status
		err := withHost(ctx, env, func(h *host) error {
			groups, known = h.groups, true
			err := h.follow(ctx, !started)
			waitsForLock, registrations = h.Waits != nil, h.registrations()
			unseen = left.look(ctx, &h.memory)
			return err
		})
		if known {
			probers.Set(ctx, registrations)
		}
		_ = releaseUnused(ctx, env, locks) // the next look repeats it
		started = started || err == nil
		err = cmp.Or(err, unseen)
		if err != nil && ctx.Err() == nil && err.Error() != logged {
			log.Warn("the services of this host do not follow those of its groups", "error", err)
			logged = err.Error()
		}
		// A new host waits for its groups, so that its first fill has them. With any other error the mirror runs to report it.
		waits := errors.Is(err, errNoAgent) || errors.Is(err, errNoMember)
		if running == nil && !waits || running != nil && known && !slices.Equal(groups, running.groups) {
			running, err = startFollower(ctx, env, client, mirrors.Setup{Log: log, Lock: locks, Paces: locks.paces, Poll: env.Poll}, groups, running)
			if err != nil {
				return err
			}
		}
		interval, ended := firstInterval, (<-chan struct{})(nil)
		if running != nil {
			interval, ended = LookInterval, running.ended
		}
		if waitsForLock {
			interval = min(interval, lockInterval)
		}
		select {
		case <-time.After(interval):
		case <-ended:
			return running.err
		case <-ctx.Done():
			return nil
		}
	}
}

// follower is the running mirror of the copies for some groups.
type follower struct {
	groups []string
	mirror *mirrors.Mirror
	cancel context.CancelCauseFunc
	ended  chan struct{}
	err    error // set before ended is closed
}

// startFollower starts the mirror in place of the one before, which may be nil. That one reports until the agent knows the new one, so
// that `services apply --wait` always finds this host.
func startFollower(ctx context.Context, env *Env, client *client.Client, setup mirrors.Setup, groups []string, before *follower) (*follower, error) {
	before.stop(mirrors.ErrSuperseded)
	if err := writeState(followedFile, followed{Groups: append([]string{}, groups...)}); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	step := []string{self, "--config", config.Find(env.ConfigFile), "--socket", env.Socket, "services", "follow"}
	settings := spec.NewMirror()
	settings.Prefix, settings.Dir, settings.MaxDelete = api.ServicesPrefix, publishedDir(), 1
	settings.Include = []string{"/@"} // no group has this name; without a pattern the mirror would take all
	for _, group := range groups {
		settings.Include = append(settings.Include, "/"+group)
	}
	settings.ChangeConfig = config.ChangeConfig{
		Check: slices.Concat(step, []string{"--check"}), CheckInPlace: true,
		OnChange: slices.Concat(step, []string{"--make"}), Rollback: true,
		Timeout: config.Duration(3 * maxStart), Waves: followerWaves, Hold: config.Duration(Hold),
	}
	output := &lastOutput{}
	setup.StateDir, setup.Service = filepath.Join(StateDir, "journal"), api.FollowerName
	setup.OnConfirmed = noteConfirmed
	setup.Amend = func(s *mirror.Status) { amend(s, output) }
	m, err := mirrors.New(&settings, mirrors.Source{Client: client}, setup)
	if err != nil {
		return nil, err
	}
	_ = m.HandOver() // its reports end with the next mirror, or with the process
	if before != nil {
		m.TakeOver(before.mirror)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	f := &follower{groups: groups, mirror: m, cancel: cancel, ended: make(chan struct{})}
	go func() {
		defer close(f.ended)
		f.err = m.Serve(ctx, client)
	}()
	return f, nil
}

// stop waits for the end of the mirror, if there is one.
func (f *follower) stop(why error) {
	if f != nil {
		f.cancel(why)
		<-f.ended
	}
}

// amend adds the report to the status of the mirror, which knows only the exit codes of its commands.
func amend(s *mirror.Status, output *lastOutput) {
	r, err := readState[report](reportFile)
	s.Omitted = r.NotRun
	if err != nil {
		s.Omitted = oneLine(err)
	}
	if s.State == mirror.StateIncomplete && r.Refusal != "" {
		s.LastError, s.Reason = r.Refusal, holdup.Reason{}
	}
	output.amend(s, r.Refusal)
	s.OnlyChecked = r.Refusal != "" && r.Checked
	if s.Cause == alarmcode.CauseRefused || s.Cause == alarmcode.CauseStopped {
		s.Cause = alarmcode.CauseServices
	}
}
