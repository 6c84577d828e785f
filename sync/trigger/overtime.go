package trigger

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
)

// A command that restarts a slow application would abort, with each retry, the start that the run before it has begun. So each timeout
// doubles the time of the following runs, until one succeeds. The time beyond the setting is overtime. It ends as soon as a change
// waits for the run: a command that hangs must not delay a repair, an expiry or a revocation.

const (
	maxDoubled   = 10 * time.Minute       // bounds a doubled timeout, but not the setting
	overtimePoll = 100 * time.Millisecond // how soon a run in overtime notices a change
)

// ErrTimedOut is wrapped by the error of a command that was killed because its time was over.
var ErrTimedOut = errors.New("timed out")

// doubled returns the time for a run that follows so many timeouts.
func doubled(setting time.Duration, timeouts int64) time.Duration {
	limit := setting
	for ; timeouts > 0 && limit < maxDoubled; timeouts-- {
		limit = min(2*limit, maxDoubled)
	}
	return limit
}

// Blocked describes a mirror that cannot continue before its commands have ended.
type Blocked struct {
	// Backlog reports whether other work waits for the mirror. Any goroutine may call it.
	Backlog func() bool
	// NewChange says that Try is called for a new change, and not for a retry or a rollback.
	NewChange bool
}

// Block says that the mirror waits for its commands, until the returned function is called.
func (r *Runner) Block(b Blocked) (end func()) {
	r.blocked.Store(&b)
	return func() { r.blocked.Store(nil) }
}

// runInTime runs the command of t for all triggers that share the run, with the longest time that one of them has.
func (r *Runner) runInTime(ctx context.Context, t *state, all []*state, stdin []byte, env ...string) Result {
	if begins := r.onRun.Load(); begins != nil {
		ended := (*begins)()
		defer ended()
	}
	var setting, limit time.Duration
	for _, one := range all {
		setting = max(setting, one.spec.Timeout)
		limit = max(limit, doubled(one.spec.Timeout, one.timeouts.Load()))
	}
	t.work.Allow(limit)
	running, stop := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	if limit > setting {
		watch.Go(func() {
			for wait := setting; pause.For(running, wait); wait = overtimePoll {
				if r.delaysChange(t, all) {
					stop(ErrTimedOut)
				}
			}
		})
	}
	res := t.run(running, limit, stdin, env)
	stop(nil)
	watch.Wait()

	cutShort := errors.Is(context.Cause(running), ErrTimedOut)
	timedOut := res.Err != nil && ctx.Err() == nil && (cutShort || errors.Is(res.Err, ErrTimedOut))
	if cutShort {
		limit = max(setting, res.Took.Truncate(time.Second))
	}
	if timedOut {
		res.Err = fmt.Errorf("run command: %w after %s (if it needs longer, raise `timeout` or --command-timeout)", ErrTimedOut, limit)
	}
	for _, one := range all {
		switch {
		case timedOut:
			one.timeouts.Add(1)
		case res.Err == nil:
			one.timeouts.Store(0)
		}
	}
	return res
}

// delaysChange reports whether a change waits for the end of the run that t has started for all.
func (r *Runner) delaysChange(t *state, all []*state) bool {
	behind := slices.Concat(all, r.o.Round.excludedBy(t))
	if len(r.slots) == cap(r.slots) {
		behind = append(behind, r.triggers...)
	}
	return slices.ContainsFunc(behind, (*state).hasChangeWaiting)
}

// hasChangeWaiting reports whether a run for a new change is due, or its mirror waits for it and has other work. A retry does not count:
// two mirrors with the same command would end each other's runs.
func (t *state) hasChangeWaiting() bool {
	t.mu.Lock()
	added, running := t.added, t.running
	t.mu.Unlock()
	at, waits := t.due(t.spec.DebounceMin, t.spec.DebounceMax)
	blocked := t.blocked.Load()
	if blocked != nil && (running || waits) && blocked.Backlog() {
		return true
	}
	if t.trial {
		return added && blocked != nil && blocked.NewChange
	}
	return added && !at.After(time.Now())
}
