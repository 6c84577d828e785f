package mirror

import (
	"log/slog"
	"sync"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/trigger"
)

const (
	// clearedFile has clearance.cleared, so that a restart neither adds a check nor saves one.
	clearedFile = ".cleared"
	// anyGrant clears the commands under every grant, for the exceptions that lock_check.go lists.
	anyGrant = "*"

	// The pause after a failed check doubles between these bounds. Each attempt takes the lock, which costs writes in the store.
	checkPauseMin = 2 * time.Second
	checkPauseMax = 30 * time.Second
)

// clearance records whether the check lets commands start under the restart lock. It outlasts the sessions. A nil one lets every command
// start. It is safe for concurrent use, but only the goroutine of Run may call the methods that write its file: open, passed and set.
type clearance struct {
	grant func() string // see Options.Grant
	log   *slog.Logger
	asked pause.Signal // a trigger is due, and waits for the check

	state statedir.State
	saved string // what the file has

	mu       sync.Mutex
	cleared  string         // the grant under which the check has passed, or anyGrant; empty: none
	failure  trigger.Result // of the last check, if that has failed; then cleared is empty
	failures int            // in a row
	retryAt  time.Time      // of the next check after a failure
}

func newClearance(o *Options) *clearance {
	if o.Grant == nil || len(o.Check) == 0 {
		return nil
	}
	return &clearance{grant: o.Grant, log: o.Log.With("dir", o.Dir), asked: pause.NewSignal()}
}

// open reads the file. If that is lost, the check runs again.
func (c *clearance) open(state statedir.State) {
	if c == nil {
		return
	}
	text, _ := state.ReadFile(clearedFile)
	c.state, c.saved = state, string(text)
	c.note(c.saved)
}

// isClear reports whether commands may start once the host has the lock.
func (c *clearance) isClear() bool {
	if c == nil {
		return true
	}
	grant := c.grant()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.cleared == anyGrant || (grant != "" && c.cleared == grant)
}

// pauses reports whether the check has failed, and its next attempt is not due yet. The mirror does not need the lock meanwhile.
func (c *clearance) pauses() bool {
	if c == nil {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Now().Before(c.retryAt)
}

// lastFailure returns the zero value unless the last check has failed.
func (c *clearance) lastFailure() trigger.Result {
	if c == nil {
		return trigger.Result{}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.failure
}

// passed notes a check that has begun under a grant, and has passed. An exception stays in force.
func (c *clearance) passed(grant string) {
	c.mu.Lock()
	excused := c.cleared == anyGrant
	c.mu.Unlock()
	if grant != "" && !excused {
		c.set(grant)
	}
}

// failed notes a check that has failed, and begins the pause.
func (c *clearance) failed(r trigger.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cleared == anyGrant { // an operator has confirmed the command during the check
		return
	}
	if c.failures == 0 {
		c.log.Warn("a command waits without the restart lock, because the check fails", "exit", r.Exit, "error", r.Err)
	}
	c.cleared, c.failure = "", r
	c.retryAt = time.Now().Add(jitter(min(checkPauseMin<<min(c.failures, 10), checkPauseMax)))
	c.failures++
}

// note changes cleared in memory, and ends the wait for the check.
func (c *clearance) note(cleared string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cleared, c.failure, c.failures, c.retryAt = cleared, trigger.Result{}, 0, time.Time{}
}

// set is note, and also writes the file.
func (c *clearance) set(cleared string) {
	c.note(cleared)
	if cleared == c.saved {
		return
	}
	if err := c.state.WriteFile(clearedFile, []byte(cleared)); err != nil {
		c.log.Warn("cannot record for a restart whether commands need the check", "error", err)
		return
	}
	c.saved = cleared
}
