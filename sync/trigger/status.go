package trigger

import (
	"fmt"
	"slices"
	"time"
)

// Status is the condition of one trigger.
type Status struct {
	Name, Path, Command string
	Runs                int  // finished runs since the start
	LastExit            int  // exit code of the last run; -1 if it was killed or could not be started
	Pending             bool // changes wait for a run, or for the end of one
	LastError           string
	LastOutput          []byte    // at most 64 KiB
	Began               time.Time // of the run that is under way, or else of the last one
	LastRun             time.Time
	LastTook            time.Duration
	Splay               time.Duration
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

// IsRunning reports whether the command of a trigger is under way.
func (r *Runner) IsRunning() bool {
	return slices.ContainsFunc(r.triggers, func(t *state) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.running
	})
}

// Output returns what the last run of a trigger has printed.
func (r *Runner) Output(name string) []byte {
	for _, t := range r.Status() {
		if t.Name == name {
			return t.LastOutput
		}
	}
	return nil
}

// TrialRuns returns how many commands Try has run. Status does not list them.
func (r *Runner) TrialRuns() int64 { return r.trialRuns.Load() }

// Stalled reports whether a command has not ended 30 seconds after its timeout. Not even SIGKILL ends one that waits for a hung disk.
func (r *Runner) Stalled() bool {
	round := r.o.Round
	round.mu.Lock()
	defer round.mu.Unlock()
	return slices.ContainsFunc(round.triggers, func(t *state) bool { return t.mirror == r.mirror && t.work.Stalled() })
}

// Failed returns why the last run of a trigger for a path has failed, and what it printed, unless changes have come since; empty otherwise.
// Their writes do not tell which came later: a rollback brings an older one, and a removal or the text of a template may have none.
func (r *Runner) Failed(path string) (why string, output []byte) {
	for _, t := range r.triggers {
		t.mu.Lock()
		_, seen := t.failed[path]
		last, mayRecover := t.status, t.mayRecover()
		t.mu.Unlock()
		if seen && !mayRecover {
			return fmt.Sprintf("trigger %q: %s", t.spec.Name, last.LastError), last.LastOutput
		}
	}
	return "", nil
}

// MayRecover reports whether a trigger whose last run failed has yet to finish one for changes that came later.
func (r *Runner) MayRecover() bool {
	return slices.ContainsFunc(r.triggers, func(t *state) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return t.mayRecover()
	})
}

// mayRecover needs t.mu.
func (t *state) mayRecover() bool { return t.status.LastError != "" && (t.added || t.runsAdded) }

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
