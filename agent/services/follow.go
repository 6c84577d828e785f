//go:build linux && !client

package services

import (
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
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// Tests shorten these.
var (
	Hold         = 2 * time.Second // short: Make has seen the services work before it begins
	LookInterval = 5 * time.Second // how soon a change of groups, a clash or an edited file of a service is noticed
)

// firstInterval is LookInterval while a new host waits for its policy.
const firstInterval = 200 * time.Millisecond

// lockInterval is LookInterval while a trial waits for a restart lock. The agent forgets a wish that is not repeated.
const lockInterval = time.Second

// Follow keeps the services of this host equal to those of its groups, until ctx ends. The mirror brings new files. The looks follow
// what changes beside them: the groups of the host, and the services that are made by hand.
// The mirror gets client, which must not be env.Agent.
func Follow(ctx context.Context, env *Env, client *client.Client, log *slog.Logger) error {
	mirrors.ForFiles(client)
	var running *follower
	defer func() { running.stop(context.Cause(ctx)) }()
	looks := newLookout(ctx, env, client, log)
	defer looks.close()
	setup := mirrors.Setup{Log: log, Lock: looks.locks, Paces: looks.locks.paces, Poll: env.Poll}
	for {
		found, err := looks.look(ctx)
		// A new host waits for its groups, so that its first fill has them. With any other error the mirror runs to report it.
		waits := errors.Is(err, errNoAgent) || errors.Is(err, errNoMember)
		if (running == nil && !waits) || (running != nil && found.known && !slices.Equal(found.groups, running.groups)) {
			running, err = startFollower(ctx, env, client, setup, found.groups, running)
			if err != nil {
				return err
			}
		}
		interval, ended := firstInterval, (<-chan struct{})(nil)
		if running != nil {
			interval, ended = LookInterval, running.ended
			running.mirror.ReportNow() // the look may have changed the report
		}
		if found.waitsForLock {
			interval = min(interval, lockInterval)
		}
		// A change does not end the wait: an editor or a command that takes several steps gets time to finish.
		for due, next := false, time.After(interval); !due; next = pause.Beat(interval) {
			select {
			case <-next:
				due = looks.isDue()
			case <-ended:
				return running.err
			case <-ctx.Done():
				return nil
			}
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
