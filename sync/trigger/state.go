package trigger

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/stall"
	"syncagent/internal/test/fault"
)

// state is one trigger and what it has not seen yet.
type state struct {
	mirror *mirror
	spec   Spec
	key    string // see Spec.key
	run    func(ctx context.Context, limit time.Duration, stdin []byte, env []string) Result
	trial  bool          // see Runner.Try
	wake   chan struct{} // receives when something was added
	work   stall.Timer   // of its command

	timeouts *atomic.Int64            // runs that have timed out since the last success, see overtime.go
	blocked  *atomic.Pointer[Blocked] // of its mirror
	takes    []string                 // the keys in Round.commands that its last run has asked for; Round.mu guards it

	hurries            bool // it has the default debounce
	retryMin, retryMax time.Duration

	doneMu    sync.Mutex // held while done runs
	done      Done       // nil: nobody wants to know
	onFailure Failed     // the same

	mu          sync.Mutex
	atOnce      bool // see Runner.SkipDelays
	waiting     batch
	first, last time.Time     // of the changes that wait
	complete    []string      // the last writes that Hurry named
	hurried     bool          // one of them is among the changes that wait
	splay       time.Duration // of splay, for these changes
	notBefore   time.Time     // after a failure
	failures    int           // in a row, since the last change
	gaveUp      bool          // the last run failed, and was the last attempt
	running     bool
	added       bool              // changes have come since the last run began
	runsAdded   bool              // the run under way has such changes, so it is no retry
	failed      map[string]string // path -> write: what the last run was for, if it failed
	status      Status
	result      Result // of the last run
}

func (r *Runner) newState(s Spec) *state {
	hurries := r.defaultDebounce && s.DebounceMin == 0 && s.DebounceMax == 0
	s.DebounceMin = cmp.Or(s.DebounceMin, r.o.DebounceMin)
	s.DebounceMax = max(s.DebounceMin, cmp.Or(s.DebounceMax, r.o.DebounceMax))
	s.Splay = cmp.Or(s.Splay, r.o.Splay)
	run := func(ctx context.Context, limit time.Duration, stdin []byte, env []string) Result {
		c := s.command()
		c.Timeout, c.Defaults = limit, r.o.Defaults
		return c.runPastStartLimit(ctx, func(c Command) Result { return c.Run(ctx, stdin, env...) })
	}
	return &state{
		mirror: r.mirror, spec: s, run: run, wake: make(chan struct{}, 1), waiting: batch{paths: map[string]string{}},
		key: s.key(), hurries: hurries, retryMin: r.o.RetryMin, retryMax: r.o.RetryMax, timeouts: &atomic.Int64{}, blocked: &r.blocked,
		status: Status{Name: s.Name, Path: s.Path, Command: s.title(), Splay: s.Splay},
	}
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
	t.last, t.failures, t.notBefore, t.added = now, 0, time.Time{}, true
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
	if t.atOnce {
		at = t.first
	}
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
	t.status.Began = time.Now()
	t.runsAdded, t.added = t.added, false
	return b
}

// finish records the outcome of a run, and tells the owner of the runner if its changes count as seen. Otherwise they wait again,
// together with those that came meanwhile. A run that was stopped is no attempt.
func (t *state) finish(b batch, res Result, stopped, limitAttempts bool) {
	seen := t.record(b, res, stopped, limitAttempts)
	if !seen {
		defer pause.Wake(t.wake)
	}
	t.doneMu.Lock()
	defer t.doneMu.Unlock()
	switch {
	case t.done == nil:
	case seen:
		t.done(t.spec.Name, b.seq)
		fault.Point("trigger.noted")
	case t.onFailure != nil && !stopped:
		t.onFailure(t.spec.Name, b.seq, res.Err.Error())
	}
}

// record is finish without the owner. Seen is whether the changes count as seen.
func (t *state) record(b batch, res Result, stopped, limitAttempts bool) (seen bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := time.Now()
	t.running, t.runsAdded, t.result = false, false, res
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
	t.notBefore = now.Add(backoff(t.failures, t.retryMin, t.retryMax))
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

// batch is the changes of one run.
type batch struct {
	paths map[string]string // path -> version of the write that changed it
	seq   uint64            // the highest that is included
}

// stdin returns the changed paths in ascending order, each ended by a newline or a NUL byte. Paths hold neither.
func (b batch) stdin(null bool) (text []byte) {
	end := byte('\n')
	if null {
		end = 0
	}
	for _, p := range slices.Sorted(maps.Keys(b.paths)) {
		text = append(append(text, p...), end)
	}
	return text
}

// writes returns the versions of the newest writes, ascending, separated by spaces.
func (b batch) writes() string {
	all := slices.Compact(slices.Sorted(maps.Values(b.paths)))
	if len(all) > 0 && all[0] == "" { // not known
		all = all[1:]
	}
	return strings.Join(all[max(0, len(all)-maxWrites):], " ")
}
