package trigger

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"
	"time"

	"syncagent/internal/test/fault"
)

// askAgain is the time between two calls of Options.MayRun for a command that is due.
const askAgain = 100 * time.Millisecond

// Run runs commands as changes come, until ctx ends. It then kills what still runs, waits for it and returns nil.
func (r *Runner) Run(ctx context.Context, done Done) error {
	defer r.join(done, r.triggers...)()
	var wg sync.WaitGroup
	for _, t := range r.triggers {
		wg.Go(func() { r.loop(ctx, t) })
	}
	wg.Wait()
	return nil
}

// join lets runs for other mirrors of the round be for these triggers, too, until the returned function is called.
func (r *Runner) join(done Done, triggers ...*state) (leave func()) {
	round := r.o.Round
	for _, t := range triggers {
		t.setDone(done)
	}
	round.change(func() { round.triggers = append(round.triggers, triggers...) })
	return func() {
		round.change(func() {
			round.triggers = slices.DeleteFunc(round.triggers, func(t *state) bool { return slices.Contains(triggers, t) })
		})
		for _, t := range triggers {
			t.setDone(nil) // a run that another mirror has started may still be under way
		}
	}
}

// RunPending runs every trigger that has changes waiting once, without delay, one after the other, and returns the
// joined errors of those that failed. Their changes stay waiting.
func (r *Runner) RunPending(ctx context.Context, done Done) error {
	defer r.join(done, r.triggers...)()
	var errs []error
	ran := map[string]bool{}
	for _, t := range r.triggers {
		key, runs := t.key, t.runs()
		if !t.pending() || ran[key] || r.IsHeld() {
			continue
		}
		ran[key] = true
		if err := r.runOnce(ctx, t, runs, false); err != nil {
			errs = append(errs, fmt.Errorf("trigger %s: %w", t.spec.Name, err))
		}
	}
	return errors.Join(errs...)
}

// Try runs a command at once for changes of this mirror, which waits for the outcome. Run is Command.Run or stands for it.
func (r *Runner) Try(ctx context.Context, c Command, run func(context.Context, Command, []byte, []string) Result, changes []Change) Result {
	t := r.newState(Spec{Path: "/", Args: c.Args, Timeout: c.Timeout})
	t.trial = true
	t.timeouts = &r.trialTimeouts
	t.run = func(ctx context.Context, limit time.Duration, stdin []byte, env []string) Result {
		c.Timeout, c.Defaults = limit, r.o.Defaults
		return c.runPastStartLimit(ctx, func(c Command) Result { return run(ctx, c, stdin, env) })
	}
	t.add(time.Now(), 0, changes)
	defer r.join(nil, t)()
	defer func() { r.trialRuns.Add(int64(t.runs())) }()
	r.Ignore() // its files are in place
	if err := r.runOnce(ctx, t, 0, false); err != nil && ctx.Err() != nil {
		return Result{Exit: -1, Err: err}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.result
}

func (r *Runner) loop(ctx context.Context, t *state) {
	for ctx.Err() == nil {
		runs := t.runs()
		at, ok := t.due(t.spec.DebounceMin, t.spec.DebounceMax)
		wait := forever
		if ok {
			wait = time.Until(at)
		}
		if wait <= 0 && !r.mayRun() {
			wait = askAgain
		}
		if wait <= 0 {
			_ = r.runOnce(ctx, t, runs, true) // the status has the error
			continue
		}
		select {
		case <-ctx.Done():
		case <-t.wake: // what came may have moved the time
		case <-time.After(wait):
		}
	}
}

func (r *Runner) mayRun() bool { return !r.IsHeld() && (r.o.MayRun == nil || r.o.MayRun()) }

// runOnce runs the command of a trigger for everything that waits for it in the round, unless the trigger has had more than so many
// runs by now. With limitAttempts, the attempts of the triggers are counted.
func (r *Runner) runOnce(ctx context.Context, t *state, runs int, limitAttempts bool) error {
	select {
	case r.slots <- struct{}{}:
		defer func() { <-r.slots }()
	case <-ctx.Done():
		return ctx.Err()
	}
	all, end := r.o.Round.start(ctx, t, runs)
	if all == nil {
		return ctx.Err()
	}
	defer end()
	changed := batch{paths: map[string]string{}}
	parts := make([]batch, len(all))
	for i, one := range all {
		parts[i] = one.take()
		maps.Copy(changed.paths, parts[i].paths)
	}
	t.work.Begin()
	defer t.work.End()
	res := r.runWithParts(ctx, t, parts[slices.Index(all, t)], func() Result {
		return r.runInTime(ctx, t, all, changed.stdin(t.spec.Null),
			"SYNCAGENT_PREFIX="+r.o.Prefix, "SYNCAGENT_DIR="+r.o.Dir,
			"SYNCAGENT_CHANGED="+strconv.Itoa(len(changed.paths)), "SYNCAGENT_WRITE="+changed.writes())
	})
	t.work.Step()
	fault.Point("trigger.ran")
	stopped := ctx.Err() != nil
	for i, one := range all {
		if one.trial { // its mirror continues with its files
			r.o.Round.change(func() { r.o.Round.mirrors[one.mirror] = changing })
		}
		one.finish(parts[i], res, stopped, limitAttempts)
	}
	switch {
	case res.Err != nil && stopped:
		r.o.Log.Info("trigger was interrupted, and runs again at the next start", "trigger", t.spec.Name, "took", res.Took)
	case res.Err != nil:
		r.o.Log.Warn("trigger failed", "trigger", t.spec.Name, "exit", res.Exit, "error", res.Err, "took", res.Took,
			"gives_up", !t.pending())
	default:
		r.o.Log.Info("trigger ran", "trigger", t.spec.Name, "changed", len(changed.paths), "took", res.Took)
	}
	return res.Err
}
