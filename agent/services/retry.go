//go:build linux && !client

package services

import (
	"context"
	"errors"
	"slices"
	"time"

	"syncagent/agent/services/unit"
	"syncagent/agent/systemd"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror"
	"syncagent/sync/spec"
)

// A new host repeats a failed trial about once a minute. Each trial runs the commands of all its services, and its undo runs them again.
// So a retry begins with the services that have failed, and starts the others that have commands only when those pass. A service may need
// the files of another one, so a *full* retry starts all of them together. That happens when software was installed, when a service fails
// in a new way, when an operator waits for it, and otherwise rarely.

// The time between full retries grows from minFullRetry to maxFullRetry.
const (
	minFullRetry = 5 * time.Minute
	maxFullRetry = 24 * time.Hour
)

// maxFailures limits the full retries that a service causes whose failure is different each time.
const maxFailures = 8

// setback is what the failed trials of one file have shown. The zero value is none.
type setback struct {
	Serial   uint64        `json:"serial"`             // of that file
	Culprits []string      `json:"culprits"`           // units that have failed, the latest first
	FullAt   int64         `json:"full_at"`            // when the last full trial ended, in Unix milliseconds
	FullWait time.Duration `json:"full_wait"`          // from then until the next one
	Software string        `json:"software,omitempty"` // see installedSoftware; when the last full trial began
	Failures []string      `json:"failures,omitempty"` // the brief of each different failure, at most maxFailures
	// Timeouts has the doubled timeout of each unit whose trial has outlasted its last one. A mirror doubles that itself, but each trial
	// starts a new process.
	Timeouts map[string]time.Duration `json:"timeouts,omitempty"`
	Dirs     []string                 `json:"dirs,omitempty"` // that the trials have made and left, sorted
}

// culpritError is the failure of a trial that one service has caused.
type culpritError struct {
	error
	culprit *Definition
	output  string // of its command that has failed; may be empty
	byProbe bool   // its commands have succeeded, and its probe has failed
}

func (e culpritError) Unwrap() error { return e.error }

// suspects returns the services that have to pass first, in that order. There are none if a full trial is due.
func (s *setback) suspects(all []Definition, now time.Time) (first []Definition) {
	if now.Sub(time.UnixMilli(s.FullAt)).Abs() >= s.FullWait { // the clock may have been set back
		return nil
	}
	for _, name := range s.Culprits {
		if d := find(all, name); d != nil {
			first = append(first, *d)
		}
	}
	return first
}

// note takes in a failed trial. The culprit has the timeout with which it has run.
func (s *setback) note(culprit *Definition, full bool, began, now time.Time) {
	name := culprit.Unit()
	others := slices.DeleteFunc(s.Culprits, func(other string) bool { return other == name })
	s.Culprits = append([]string{name}, others...)
	if full {
		s.FullAt = now.UnixMilli()
		s.FullWait = min(max(4*s.FullWait, minFullRetry), maxFullRetry)
	}
	timeout := culprit.timeout()
	if culprit.HasCommands() && now.Sub(began) >= timeout && timeout < maxStart {
		if s.Timeouts == nil {
			s.Timeouts = map[string]time.Duration{}
		}
		s.Timeouts[name] = min(2*timeout, maxStart)
	}
}

// noteFailure takes in how a trial has failed, before note does. If a service that was retried first fails in a new way, its old problem
// may be solved, and it may now need the others.
func (s *setback) noteFailure(failed culpritError, full bool) {
	why := brief(failed)
	if slices.Contains(s.Failures, why) || len(s.Failures) == maxFailures {
		return
	}
	s.Failures = append(s.Failures, why)
	if !full && slices.Contains(s.Culprits, failed.culprit.Unit()) {
		s.FullAt = 0
	}
}

// withTimeouts returns the definitions as they are tried. The end of the trial gives the units their own settings.
func (s *setback) withTimeouts(all []Definition) []Definition {
	all = slices.Clone(all)
	for i := range all {
		if timeout, has := s.Timeouts[all[i].Unit()]; has {
			all[i].Entry = spec.Clone(all[i].Entry)
			_, _ = unit.SetFlags(all[i].Entry, map[string]string{spec.FlagName("timeout"): spec.Duration(timeout).String()}) // it is a duration
		}
	}
	return all
}

// startAndProve starts the added services of a trial, and returns nil when all have passed. Want has the unchanged ones too. The refusal of an
// excused template does not count: unlike a mirror, it cannot pass without a file.
func (h *host) startAndProve(ctx context.Context, added, want []Definition, excused func(*Definition) bool) error {
	if newest := remembered(h.Newest); newest != nil && newest.Serial != h.Setback.Serial {
		h.Setback = setback{Serial: newest.Serial}
	}
	if len(h.Setback.Timeouts) > 0 {
		var stop func()
		ctx, stop = h.untilNewerFile(ctx, h.Setback.Serial)
		defer stop()
	}
	added = h.Setback.withTimeouts(added)
	if software := installedSoftware(added); software != h.Setback.Software {
		h.Setback.Software, h.Setback.FullAt = software, 0
	}
	suspects := h.Setback.suspects(added, time.Now())
	stages := append(slices.Collect(slices.Chunk(suspects, 1)), added)
	idle := added
	for _, stage := range stages {
		later := slices.DeleteFunc(without(idle, stage), func(d Definition) bool { return !d.HasCommands() })
		began := time.Now()
		err := h.startUnits(ctx, without(idle, later))
		idle = later
		if err == nil {
			err = prove(ctx, stage, func(d *Definition) bool { return h.forced || d.Kind == unit.Render && excused(d) })
		}
		if err == nil {
			err = checkNested(want, func(d *Definition) bool {
				return find(idle, d.Unit()) != nil || mirror.ClaimAt(d.To) != mirror.ClaimsDirectory
			})
		}
		if failed, ok := errors.AsType[culpritError](err); ok && ctx.Err() == nil {
			if failed.byProbe { // it always uses up the timeout, and a longer one would only delay the next run of the commands
				began = time.Now()
			}
			h.Setback.noteFailure(failed, len(suspects) == 0)
			h.Setback.note(failed.culprit, len(suspects) == 0, began, time.Now())
			failed.nameDenial(ctx, h.env)
		}
		if err != nil {
			return err
		}
	}
	h.Setback = setback{}
	return nil
}

// RetryNow has a new host whose trial has failed try all its services again at once. It does nothing on other hosts.
func RetryNow(ctx context.Context) error {
	lock, err := lockState(ctx)
	if err != nil {
		return err
	}
	defer lock.Close() //nolint:errcheck // nothing is written to it
	h := &host{trust: &trust{}}
	h.memory, err = readState[memory](memoryFile)
	if err != nil || !h.isNew() || len(h.Setback.Culprits) == 0 {
		return err
	}
	h.Setback.FullAt = 0
	if err := writeState(memoryFile, h.memory); err != nil {
		return err
	}
	// A mirror that starts does not wait for its next retry. The lock keeps the restart from interrupting a trial.
	_, err = systemd.Ctl(ctx, "try-restart", followerUnit)
	return err
}

// untilNewerFile returns a context that ends when an admin publishes a file after this serial. That may be the repair, which must not
// wait for a doubled timeout.
func (h *host) untilNewerFile(ctx context.Context, serial uint64) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	hasNewer := func(group string) bool {
		c, _ := ReadCopy(ctx, h.env, group, h.network, h.admins) // after an error, the next look asks again
		return c.Newest != nil && c.Newest.Serial > serial
	}
	if slices.ContainsFunc(h.groups, hasNewer) { // that file is stopped, so this host tries the one that the others run
		return ctx, cancel
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for pause.For(ctx, LookInterval) {
			if slices.ContainsFunc(h.groups, hasNewer) {
				cancel()
			}
		}
	}()
	return ctx, func() {
		cancel()
		<-ended
	}
}
