package trigger

import (
	"context"
	"maps"
	"slices"
	"time"

	"syncagent/internal/sys/pause"
)

// One write may have parts in several mirrors of a host, such as a site and its certificate. A check or a command can fail only because
// another part is not in place yet. So its failure counts when the other parts are in place or refused, or after its timeout. Until then
// it runs again for each mirror whose part arrives. A command that succeeds waits for nothing and costs no question.

// The pause between two questions grows from partsPollMin to partsPollMax.
const (
	partsPollMin = 25 * time.Millisecond
	partsPollMax = 500 * time.Millisecond
)

// Parts says how far the other mirrors of a host are with the writes of a change. The zero value says that they have no part of them.
type Parts struct {
	Placed  int  // how many of these mirrors have their files in place
	Arrived bool // one of those has changed files since the failed run began
	Pending bool // another one has yet to place or refuse its part, and does not wait for the asking mirror
}

// AskParts returns the other parts of the writes that have changed some paths, after the failure of a run that began at a given time.
type AskParts func(ctx context.Context, paths []string, began time.Time) Parts

// PartsWait decides whether the failures of one change count. One goroutine uses it.
type PartsWait struct {
	ask     AskParts
	timeout time.Duration

	until  time.Time // zero until the first question
	placed int       // Parts.Placed when the run was last repeated
}

// NewPartsWait returns the wait for one change. It touches nothing before it is asked.
func (r *Runner) NewPartsWait(timeout time.Duration) *PartsWait {
	return &PartsWait{ask: r.o.AskParts, timeout: timeout}
}

// look asks once. Again says that a part has arrived, and pending that one is still worth waiting for.
func (w *PartsWait) look(ctx context.Context, paths []string, began time.Time) (now Parts, again, pending bool) {
	if w.ask == nil {
		return now, false, false
	}
	if w.until.IsZero() {
		w.until = time.Now().Add(w.timeout)
	}
	now = w.ask(ctx, paths, began)
	again = now.Arrived && now.Placed > w.placed // later changes of the same mirror are no reason to run again
	return now, again, now.Pending && time.Now().Before(w.until)
}

// IsOpen reports whether Helps may return true. It does not wait for any part.
func (w *PartsWait) IsOpen(ctx context.Context, paths []string, began time.Time) bool {
	_, again, pending := w.look(ctx, paths, began)
	return again || pending
}

// Helps waits after a failed run, and reports whether another part has arrived since that run began. Otherwise the failure counts.
func (w *PartsWait) Helps(ctx context.Context, paths []string, began time.Time) bool {
	for poll := partsPollMin; ctx.Err() == nil; poll = min(2*poll, partsPollMax) {
		now, again, pending := w.look(ctx, paths, began)
		if again {
			w.placed = now.Placed
			return true
		}
		if !pending {
			break
		}
		pause.For(ctx, poll)
	}
	return false
}

// runWithParts calls run for the changes of a trigger, and repeats it while it fails and other parts of their writes arrive.
func (r *Runner) runWithParts(ctx context.Context, t *state, changes batch, run func() Result) Result {
	wait := r.NewPartsWait(t.spec.Timeout)
	for {
		began := time.Now()
		res := run()
		if res.Err == nil || !t.mayAwaitParts() {
			return res
		}
		resume := t.work.Pause()
		helps := wait.Helps(ctx, slices.Collect(maps.Keys(changes.paths)), began)
		resume()
		if !helps {
			return res
		}
	}
}

// mayAwaitParts reports whether the run under way is the first one for its changes, and may be repeated.
func (t *state) mayAwaitParts() bool {
	if t.trial {
		blocked := t.blocked.Load()
		return blocked != nil && blocked.NewChange
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.runsAdded && t.spec.Attempts == 0
}
