// Package stall has the one rule for work that neither ends nor fails: after Limit without progress, it is stalled. A hung mount and a
// network that drops large packets return no error, so only time can tell.
//
// The part that does the work keeps a Timer, and another goroutine reads it. A stall is only reported: nothing is cancelled or
// restarted, and the work continues when its cause is gone. Nothing here blocks, except Probe.Call and Read, for a limited time.
package stall

import (
	"io"
	"sync"
	"time"
)

// Limit is how long work that is due may go without progress.
const Limit = 30 * time.Second

// moment is how long work has to show progress after the process was frozen.
const moment = time.Second

// Timer measures the time since some work last made progress. The zero value is idle. It is safe for concurrent use, and Step,
// Allow, Pause and PauseFor may be called on nil.
type Timer struct {
	mu      sync.Mutex
	last    time.Time // of the last progress; in the future while it is allowed time; zero: no work is due
	pauses  int
	noticed time.Time // when Stalled first found it late; before last: it has not
}

// Begin says that work is due, until End. If it was due before, its time continues to run.
func (t *Timer) Begin() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last.IsZero() {
		t.last = time.Now()
	}
}

// End says that no work is due.
func (t *Timer) End() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.last = time.Time{}
}

// Step notes progress, if work is due.
func (t *Timer) Step() { t.Allow(0) }

// Allow counts the next d as progress, such as a wait. The next Step ends that.
func (t *Timer) Allow(d time.Duration) {
	if t == nil {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.last.IsZero() {
		t.last = time.Now().Add(d)
	}
}

// Pause counts the time until resume as progress. It is for waits that were asked for, or that another Timer measures.
func (t *Timer) Pause() (resume func()) {
	if t == nil {
		return func() {}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pauses++
	return func() {
		t.Step()
		t.mu.Lock()
		defer t.mu.Unlock()
		t.pauses--
	}
}

// PauseFor is Pause for d at most, such as the timeout of a command. Unlike Allow, it outlasts the steps that are made meanwhile.
func (t *Timer) PauseFor(d time.Duration) (resume func()) {
	end := sync.OnceFunc(t.Pause())
	limit := time.AfterFunc(d, end)
	return func() {
		limit.Stop()
		t.Step()
		end()
	}
}

// Stalled reports whether the work has made no progress for Limit. Call it every second or two: the first call that finds the work late
// returns false. The whole process may have been frozen, and the work then gets a moment to continue.
func (t *Timer) Stalled() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pauses > 0 || t.last.IsZero() || time.Since(t.last) < Limit-2*moment {
		return false
	}
	if t.noticed.Before(t.last) {
		t.noticed = time.Now()
	}
	return time.Since(t.last) >= Limit && time.Since(t.noticed) >= moment
}

// Lags reports whether the work has made no progress for a third of Limit. It is for a reader that looks only that often, and must then
// begin to call Stalled.
func (t *Timer) Lags() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.pauses == 0 && !t.last.IsZero() && time.Since(t.last) >= Limit/3
}

// Reader returns r, of which every read that returns is a Step.
func (t *Timer) Reader(r io.Reader) io.Reader { return reader{r, t} }

type reader struct {
	from  io.Reader
	timer *Timer
}

func (r reader) Read(b []byte) (int, error) {
	defer r.timer.Step()
	return r.from.Read(b)
}
