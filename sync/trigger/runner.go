package trigger

import (
	"cmp"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/spec"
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
	// Defaults is Command.Defaults of all commands.
	Defaults []string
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
	// MayRun reports whether Run may start a command now. It is asked again until it says so, must not block, and may be nil.
	MayRun func() bool
	// AskParts is called after a command has failed, see parts.go. It may be nil.
	AskParts AskParts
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
	mirror   *mirror

	blocked       atomic.Pointer[Blocked]               // nil: the mirror waits for no command
	onRun         atomic.Pointer[func() (ended func())] // nil: OnRun was not called
	trialTimeouts atomic.Int64                          // state.timeouts of all calls of Try
	held          atomic.Bool                           // see Hold
	trialRuns     atomic.Int64                          // see TrialRuns

	// defaultDebounce reports whether Options set no debounce.
	defaultDebounce bool
}

// Done is called after a run of the named trigger that saw all changes up to seq, if it succeeded or was the last attempt.
// Runner.GaveUp tells which.
type Done func(name string, seq uint64)

// Failed is called after a run of the named trigger that saw all changes up to seq, if it failed and will be repeated.
type Failed func(name string, seq uint64, why string)

// OnFailure has fn called from now on, but only while Run or RunPending runs with a Done.
func (r *Runner) OnFailure(fn Failed) {
	for _, t := range r.triggers {
		t.doneMu.Lock()
		t.onFailure = fn
		t.doneMu.Unlock()
	}
}

// OnRun has begins called before each command that this Runner starts from now on, and its result afterwards. Calls may be concurrent.
func (r *Runner) OnRun(begins func() (ended func())) { r.onRun.Store(&begins) }

// Hold keeps Run and RunPending from starting commands, or lets them again. The changes go on waiting.
func (r *Runner) Hold(holds bool) { r.held.Store(holds) }

// IsHeld reports what Hold was told last.
func (r *Runner) IsHeld() bool { return r.held.Load() }

// DefaultDebounceMin is how long nothing must have changed before commands run, unless they are told otherwise.
const DefaultDebounceMin = spec.DefaultDebounceMin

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
	r := &Runner{o: o, mirror: &mirror{o.Prefix, o.Dir}, slots: make(chan struct{}, maxParallel), defaultDebounce: defaultDebounce}
	for _, s := range o.Specs {
		r.triggers = append(r.triggers, r.newState(s))
	}
	return r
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

// SkipDelays has commands start without debounce and splay from now on, or with them again. The delay after a failure stays.
func (r *Runner) SkipDelays(skip bool) {
	for _, t := range r.triggers {
		t.mu.Lock()
		t.atOnce = skip
		t.mu.Unlock()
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
