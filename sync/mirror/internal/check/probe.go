package check

import (
	"context"
	"errors"
	"fmt"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/trigger"
)

// A reload returns before the service has loaded its files. At first a probe may therefore reach the old configuration, or nothing at
// all, so one run says little in either direction. A probe passes when it has succeeded without a break for the hold. It fails when a
// run fails after the time that the service has to come up, which is the timeout of the command. An earlier failure only begins the hold
// again.

const (
	// DefaultHold is the hold of a mirror that sets none.
	DefaultHold = 10 * time.Second
	// briefHold gives a service the time to load its files.
	briefHold = 3 * time.Second
	// maxHoldAgain keeps a long hold from delaying a refusal until the waves give this host up.
	maxHoldAgain = time.Minute
	// patience is how long a later change waits for a probe once the service has come up. It is above DefaultHold, so only a long hold
	// is cut short. While the probe fails, only a change that may be the repair ends it.
	patience = 15 * time.Second
	// maxPatience is how long a later change waits for any probe, so that a long timeout does not keep an expired secret on the disk.
	maxPatience = time.Minute
)

// ErrOvertaken ends a probe without a verdict, because a later change waits: it may be a repair, an expiry or a revocation.
var ErrOvertaken = errors.New("a later change waits")

// ErrNotLoaded is the failure of a probe that has not run, because a command that loads the files has failed.
var ErrNotLoaded = errors.New("it cannot test the change")

// Probe runs a command again and again while a change is live.
type Probe struct {
	Job
	Hold time.Duration
	// Loaded reports whether the commands that make the service load its files have run. An error counts as a failed run of the probe,
	// with the output of the command that has failed. No service is coming up then, so such errors are excused for the hold at most.
	Loaded func() (loaded bool, output []byte, err error)
	// Overtaken reports whether a later change waits, and whether that may be a repair. Values with a TTL are none: backends that come
	// and go must not keep a failing probe from its verdict.
	Overtaken func() (waits, mayRepair bool)
}

// Holds runs the probe until it has succeeded for all of the hold, or has failed. It returns the last run.
func (p *Probe) Holds(ctx context.Context) trigger.Result { return p.succeedsFor(ctx, p.Hold) }

// HoldsBriefly is Holds for briefHold at most.
func (p *Probe) HoldsBriefly(ctx context.Context) trigger.Result {
	return p.succeedsFor(ctx, min(p.Hold, briefHold))
}

// HoldsAgain is Holds for the files that a rollback has restored. One success would not do: a service that fails now and then would
// put the blame on every change. If it is cut short, the last run decides.
func (p *Probe) HoldsAgain(ctx context.Context) trigger.Result {
	r, good := p.run(ctx, min(p.Hold, maxHoldAgain))
	if good {
		return trigger.Result{}
	}
	return r
}

func (p *Probe) succeedsFor(ctx context.Context, d time.Duration) trigger.Result {
	r, _ := p.run(ctx, d)
	return r
}

// run runs the probe until it has succeeded for d. Good reports whether it was succeeding when it ended, for whatever reason.
func (p *Probe) run(ctx context.Context, d time.Duration) (_ trigger.Result, good bool) {
	toComeUp, toLoad := p.Command.Timeout, min(p.Hold, p.Command.Timeout)
	between := min(p.Hold/4, time.Second)
	began := time.Now()
	pendingAt := began      // the commands were last due, and had not failed
	loadedAt := began       // they were last due, or had failed
	downAt := began         // the probe last failed
	var goodSince time.Time // zero: the last run failed
	for {
		p.Work.Step()
		start := time.Now()
		loaded, output, err := p.Loaded()
		r := trigger.Result{Exit: -1, Output: output, Err: err}
		if loaded && err == nil {
			r = p.Run(ctx)
		}
		switch {
		case err != nil && time.Since(pendingAt) >= toLoad:
			return r, false
		case err != nil:
			loadedAt, goodSince = start, time.Time{}
		case !loaded:
			pendingAt, loadedAt, goodSince = start, start, time.Time{}
		case r.Err != nil && time.Since(loadedAt) >= toComeUp:
			return r, false
		case r.Err != nil:
			downAt, goodSince = time.Now(), time.Time{}
		case goodSince.IsZero():
			goodSince = start
		}
		if !goodSince.IsZero() && start.Sub(goodSince) >= d {
			return r, true
		}
		waits, mayRepair := p.Overtaken()
		outOfPatience := time.Since(downAt) >= patience || time.Since(began) >= maxPatience
		if (r.Err != nil && mayRepair) || (waits && outOfPatience) {
			return trigger.Result{Exit: -1, Err: ErrOvertaken}, !goodSince.IsZero()
		}
		if !pause.For(ctx, between) {
			return trigger.Result{Exit: -1, Err: ctx.Err()}, !goodSince.IsZero()
		}
	}
}

// Loaded reports whether all triggers of a mirror have run for some paths below its prefix, or why one of them has failed and what it printed.
func Loaded(j *journal.Journal, triggers *trigger.Runner, prefix string, paths layout.Set) (loaded bool, output []byte, err error) {
	done := true
	for name, marks := range j.Due() {
		if name == trigger.Unread || !triggers.Has(name) {
			continue
		}
		for path := range marks {
			if !paths[path] {
				continue
			}
			done = false
			if why, printed := triggers.Failed(record.Join(prefix, path)); why != "" {
				return false, printed, fmt.Errorf("%w: %s", ErrNotLoaded, why)
			}
		}
	}
	for name, f := range j.GaveUp() {
		for path := range f.Paths {
			if done && paths[path] {
				return false, triggers.Output(name), fmt.Errorf("%w: trigger %q: %s", ErrNotLoaded, name, f.Why)
			}
		}
	}
	return done, nil, nil
}
