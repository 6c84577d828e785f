package trigger

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
	"syncagent/internal/pause"
	"syncagent/internal/stall"
)

// Change is one path that changed on disk.
type Change struct {
	Path  string // in the store
	Write string // version of the write that changed it; empty if unknown
}

// Options of a Runner. Zero durations mean the defaults.
type Options struct {
	Specs  []Spec
	Prefix string // of the mirror, for SYNCAGENT_PREFIX
	Dir    string // of the mirror, for SYNCAGENT_DIR
	// A command starts when nothing changed for DebounceMin (100 ms), but at the latest DebounceMax (2 s) after the
	// first change that it has not seen. If neither is set, see Runner.Hurry.
	DebounceMin, DebounceMax time.Duration
	// Splay delays it further by a random time up to this, so that many hosts do not run it at once. Changes that come
	// meanwhile are seen by the same run.
	Splay time.Duration
	// A failed run is repeated after RetryMin (1 s), then twice as long each time up to RetryMax (5 min). A new change
	// ends that delay, since it may be the repair.
	RetryMin, RetryMax time.Duration
	// Unread reports that there are more triggers, whose files cannot be read at present. Changes are recorded for them
	// under the name Unread.
	Unread bool
	Round  *Round // of the mirrors of this process; nil: there is only this one
	Log    *slog.Logger
}

// Unread is the name under which changes are recorded for triggers whose files could not be read. No file has it.
const Unread = "unread/"

// maxParallel bounds the commands of one Runner that run at the same time.
const maxParallel = 8

// Runner runs the triggers of one mirror. Its methods are safe for concurrent use.
type Runner struct {
	o        Options
	triggers []*state
	slots    chan struct{}

	// defaultDebounce reports whether Options set no debounce.
	defaultDebounce bool
}

// Done is called after a run of the named trigger that saw all changes up to seq, if it succeeded or was the last attempt.
// Runner.GaveUp tells which.
type Done func(name string, seq uint64)

// Status is the condition of one trigger.
type Status struct {
	Name, Path, Command string
	Runs                int  // finished runs since the start
	LastExit            int  // exit code of the last run; -1 if it was killed or could not be started
	Pending             bool // changes wait for a run, or for the end of one
	LastError           string
	LastOutput          []byte // at most 64 KiB
	LastRun             time.Time
	LastTook            time.Duration
	Splay               time.Duration
}

// DefaultDebounceMin is how long nothing must have changed before commands run, unless they are told otherwise.
const DefaultDebounceMin = 100 * time.Millisecond

// New returns a Runner for the given specs, whose names must be distinct.
func New(o Options) *Runner {
	defaultDebounce := o.DebounceMin == 0 && o.DebounceMax == 0
	o.DebounceMin = cmp.Or(o.DebounceMin, DefaultDebounceMin)
	o.DebounceMax = cmp.Or(o.DebounceMax, 2*time.Second)
	o.RetryMin = cmp.Or(o.RetryMin, time.Second)
	o.RetryMax = cmp.Or(o.RetryMax, 5*time.Minute)
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Round == nil {
		o.Round = NewRound()
	}
	r := &Runner{o: o, slots: make(chan struct{}, maxParallel), defaultDebounce: defaultDebounce}
	for _, s := range o.Specs {
		r.triggers = append(r.triggers, r.newState(s))
	}
	return r
}

func (r *Runner) newState(s Spec) *state {
	hurries := r.defaultDebounce && s.DebounceMin == 0 && s.DebounceMax == 0
	s.DebounceMin = cmp.Or(s.DebounceMin, r.o.DebounceMin)
	s.DebounceMax = max(s.DebounceMin, cmp.Or(s.DebounceMax, r.o.DebounceMax))
	s.Splay = cmp.Or(s.Splay, r.o.Splay)
	return &state{
		runner: r, spec: s, run: s.command().Run, wake: make(chan struct{}, 1), waiting: batch{paths: map[string]string{}},
		key: s.key(), hurries: hurries,
		status: Status{Name: s.Name, Path: s.Path, Command: s.title(), Splay: s.Splay},
	}
}

// Empty reports whether no trigger is known that could run.
func (r *Runner) Empty() bool { return len(r.triggers) == 0 && !r.o.Unread }

// Covering returns the names of the triggers whose path covers the changed path.
func (r *Runner) Covering(path string) []string {
	var names []string
	for _, t := range r.triggers {
		if record.Covers(t.spec.Path, path) {
			names = append(names, t.spec.Name)
		}
	}
	if r.o.Unread {
		names = append(names, Unread)
	}
	return names
}

// Has reports whether there is a trigger of this name, or may be one while some files cannot be read.
func (r *Runner) Has(name string) bool {
	return r.o.Unread || slices.ContainsFunc(r.triggers, func(t *state) bool { return t.spec.Name == name })
}

// Notify reports changes that are in place. Seq grows from call to call. Every trigger whose path covers one of them will
// run. It does not block.
func (r *Runner) Notify(seq uint64, changes []Change) {
	now := time.Now()
	for _, t := range r.triggers {
		t.add(now, seq, changes)
	}
}

// Hurry reports that a write is complete: no other one belongs with it. The default debounce only exists to join such writes, so it
// does not delay the run for this one. A debounce that somebody set, a splay and the delay after a failure still do. Hurry may come
// before or after Notify, and does not block.
func (r *Runner) Hurry(write string) {
	for _, t := range r.triggers {
		t.hurry(write)
	}
}

// Restore reports changes to one trigger that none of its finished runs had seen before the last stop.
func (r *Runner) Restore(name string, seq uint64, changes []Change) {
	for _, t := range r.triggers {
		if t.spec.Name == name {
			t.add(time.Now(), seq, changes)
		}
	}
}

// GaveUp returns why the last run of a trigger failed, if that was its last attempt; empty otherwise.
func (r *Runner) GaveUp(name string) (why string) {
	for _, t := range r.triggers {
		t.mu.Lock()
		if t.spec.Name == name && t.gaveUp {
			why = t.status.LastError
		}
		t.mu.Unlock()
	}
	return why
}

// RestoreGaveUp reports that a trigger gave up on changes before the last stop. It counts as failed until its next run.
func (r *Runner) RestoreGaveUp(name, why string, changes []Change) {
	failed := make(map[string]string, len(changes))
	for _, c := range changes {
		failed[c.Path] = c.Write
	}
	for _, t := range r.triggers {
		t.mu.Lock()
		if t.spec.Name == name {
			t.gaveUp, t.failed, t.status.LastError, t.status.LastExit = true, failed, why, -1
		}
		t.mu.Unlock()
	}
}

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
		if !t.pending() || ran[key] {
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
	t.run = func(ctx context.Context, stdin []byte, env ...string) Result { return run(ctx, c, stdin, env) }
	t.add(time.Now(), 0, changes)
	defer r.join(nil, t)()
	r.Ignore() // its files are in place
	if err := r.runOnce(ctx, t, 0, false); err != nil && ctx.Err() != nil {
		return Result{Exit: -1, Err: err}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.result
}

// Status returns the status of all triggers, in the order of the specs.
func (r *Runner) Status() []Status {
	out := make([]Status, len(r.triggers))
	for i, t := range r.triggers {
		t.mu.Lock()
		out[i] = t.status
		out[i].Pending = len(t.waiting.paths) > 0 || t.running
		t.mu.Unlock()
	}
	return out
}

// Stalled reports whether a command has not ended 30 seconds after its timeout. Not even SIGKILL ends one that waits for a hung disk.
func (r *Runner) Stalled() bool {
	round := r.o.Round
	round.mu.Lock()
	defer round.mu.Unlock()
	return slices.ContainsFunc(round.triggers, func(t *state) bool { return t.runner == r && t.work.Stalled() })
}

// Failed returns why the last run of a trigger failed that saw this change of a path, or a later one; empty: none failed.
func (r *Runner) Failed(c Change) string {
	for _, t := range r.triggers {
		t.mu.Lock()
		write, seen := t.failed[c.Path]
		why := t.status.LastError
		t.mu.Unlock()
		if seen && write >= c.Write {
			return fmt.Sprintf("trigger %q: %s", t.spec.Name, why)
		}
	}
	return ""
}

func (r *Runner) loop(ctx context.Context, t *state) {
	for ctx.Err() == nil {
		runs := t.runs()
		at, ok := t.due(t.spec.DebounceMin, t.spec.DebounceMax)
		wait := forever
		if ok {
			wait = time.Until(at)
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
	longest := slices.MaxFunc(all, func(a, b *state) int { return cmp.Compare(a.spec.Timeout, b.spec.Timeout) })
	t.work.Begin()
	defer t.work.End()
	t.work.Allow(longest.spec.command().Timeout)
	res := longest.run(ctx, changed.stdin(t.spec.Null),
		"SYNCAGENT_PREFIX="+r.o.Prefix, "SYNCAGENT_DIR="+r.o.Dir,
		"SYNCAGENT_CHANGED="+strconv.Itoa(len(changed.paths)), "SYNCAGENT_WRITE="+changed.writes())
	t.work.Step()
	fault.Point("trigger.ran")
	stopped := ctx.Err() != nil
	for i, one := range all {
		if one.trial { // its mirror continues with its files
			r.o.Round.change(func() { r.o.Round.mirrors[one.runner] = changing })
		}
		one.finish(parts[i], res, stopped, limitAttempts)
	}
	if res.Err != nil {
		r.o.Log.Warn("trigger failed", "trigger", t.spec.Name, "exit", res.Exit, "error", res.Err, "took", res.Took,
			"gives_up", !t.pending())
	} else {
		r.o.Log.Info("trigger ran", "trigger", t.spec.Name, "changed", len(changed.paths), "took", res.Took)
	}
	return res.Err
}

// runAt returns when to start a command whose unseen changes came between first and last.
func runAt(first, last time.Time, minimum, maximum time.Duration) time.Time {
	quiet, latest := last.Add(minimum), first.Add(maximum)
	if latest.Before(quiet) {
		return latest
	}
	return quiet
}

// backoff returns the delay before the next attempt after so many failures in a row, less a random part of up to a quarter.
func backoff(failures int, minimum, maximum time.Duration) time.Duration {
	if failures == 0 {
		return 0
	}
	d := min(minimum<<min(failures-1, 20), maximum)
	return d - rand.N(d/4+1)
}

// state is one trigger and what it has not seen yet.
type state struct {
	runner *Runner
	spec   Spec
	key    string // see Spec.key
	run    func(ctx context.Context, stdin []byte, env ...string) Result
	trial  bool          // see Runner.Try
	wake   chan struct{} // receives when something was added
	work   stall.Timer   // of its command

	hurries bool // it has the default debounce

	doneMu sync.Mutex // held while done runs
	done   Done       // nil: nobody wants to know

	mu          sync.Mutex
	waiting     batch
	first, last time.Time     // of the changes that wait
	complete    []string      // the last writes that Hurry named
	hurried     bool          // one of them is among the changes that wait
	splay       time.Duration // of splay, for these changes
	notBefore   time.Time     // after a failure
	failures    int           // in a row, since the last change
	gaveUp      bool          // the last run failed, and was the last attempt
	running     bool
	failed      map[string]string // path -> write: what the last run was for, if it failed
	status      Status
	result      Result // of the last run
}

// maxComplete is how many complete writes a trigger remembers until their files are in place. One that it forgets is only delayed.
const maxComplete = 16

func (t *state) hurry(write string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.hurries || slices.Contains(t.complete, write) {
		return
	}
	t.complete = append(t.complete[max(0, len(t.complete)+1-maxComplete):], write)
	for _, w := range t.waiting.paths {
		if w == write {
			t.hurried = true
			pause.Wake(t.wake)
			return
		}
	}
}

func (t *state) setDone(done Done) {
	t.doneMu.Lock()
	defer t.doneMu.Unlock()
	t.done = done
}

func (t *state) add(now time.Time, seq uint64, changes []Change) {
	t.mu.Lock()
	defer t.mu.Unlock()
	before := len(t.waiting.paths)
	hit := false
	for _, c := range changes {
		if record.Covers(t.spec.Path, c.Path) {
			t.waiting.paths[c.Path] = c.Write
			t.hurried = t.hurried || slices.Contains(t.complete, c.Write)
			hit = true
		}
	}
	if !hit {
		return
	}
	if before == 0 {
		t.first, t.splay = now, rand.N(t.spec.Splay+1)
	}
	t.last, t.failures, t.notBefore = now, 0, time.Time{}
	t.waiting.seq = max(t.waiting.seq, seq)
	pause.Wake(t.wake)
}

func (t *state) pending() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.waiting.paths) > 0
}

func (t *state) runs() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.status.Runs
}

// due returns when the command is to start; false if no changes wait.
func (t *state) due(minimum, maximum time.Duration) (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hurried {
		minimum = 0
	}
	at := runAt(t.first, t.last, minimum, maximum).Add(t.splay)
	if at.Before(t.notBefore) {
		at = t.notBefore
	}
	return at, len(t.waiting.paths) > 0
}

func (t *state) take() batch {
	t.mu.Lock()
	defer t.mu.Unlock()
	b := t.waiting
	t.waiting = batch{paths: map[string]string{}}
	t.running, t.hurried = true, false
	return b
}

// finish records the outcome of a run, and tells the owner of the runner if its changes count as seen. Otherwise they wait again,
// together with those that came meanwhile. A run that was stopped is no attempt.
func (t *state) finish(b batch, res Result, stopped, limitAttempts bool) {
	if !t.record(b, res, stopped, limitAttempts) {
		pause.Wake(t.wake)
		return
	}
	t.doneMu.Lock()
	defer t.doneMu.Unlock()
	if t.done != nil {
		t.done(t.spec.Name, b.seq)
		fault.Point("trigger.noted")
	}
}

// record is finish without the owner. Seen is whether the changes count as seen.
func (t *state) record(b batch, res Result, stopped, limitAttempts bool) (seen bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.running, t.result = false, res
	t.status.Runs++
	t.status.LastExit, t.status.LastOutput = res.Exit, res.Output
	t.status.LastRun, t.status.LastTook = now.Add(-res.Took), res.Took
	t.status.LastError, t.failed, t.gaveUp = "", nil, false
	if res.Err == nil {
		t.failures, t.notBefore = 0, time.Time{}
		return true
	}
	t.status.LastError, t.failed = res.Err.Error(), b.paths
	if !stopped && len(t.waiting.paths) == 0 { // a change that came during the run starts the count again
		t.failures++
	}
	last := t.spec.Attempts > 0 && t.failures >= t.spec.Attempts && !errors.Is(res.Err, errNoUser) // who may come yet
	if limitAttempts && last && !stopped {
		t.status.LastError += ", given up"
		t.failures, t.gaveUp = 0, true
		return true
	}
	t.notBefore = now.Add(backoff(t.failures, t.runner.o.RetryMin, t.runner.o.RetryMax))
	if len(t.waiting.paths) == 0 {
		t.first, t.last, t.splay = now, now, 0
	}
	for p, w := range b.paths {
		if _, newer := t.waiting.paths[p]; !newer {
			t.waiting.paths[p] = w
		}
	}
	t.waiting.seq = max(t.waiting.seq, b.seq)
	return false
}
