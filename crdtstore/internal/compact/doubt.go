package compact

import (
	"cmp"
	"fmt"
	"sync"
	"time"
)

// A compaction decides by agent time what has expired and which deletes are old, and all other agents follow it. So it needs a clock
// that nobody doubts, and that was compared with that of another member since it last jumped.

// contact is the last complete sync with another member. It is safe for concurrent use.
type contact struct {
	mu    sync.Mutex
	at    int64  // agent time at which it began, Unix milliseconds; 0: none since the start
	jumps uint64 // of agent time until then
}

// CaughtUp notes that this agent has everything that a member had at this time, by agent time.
func (c *Compactor) CaughtUp(at time.Time) {
	c.loop.NoteHeard(at)
	jumps := c.loop.Clock.Jumps()
	if c.caughtUp() == 0 {
		c.doubt() // compares the clocks while that member is connected
	}
	c.contact.mu.Lock()
	defer c.contact.mu.Unlock()
	if jumps != c.contact.jumps || at.UnixMilli() > c.contact.at {
		c.contact.at, c.contact.jumps = at.UnixMilli(), jumps
	}
}

// Synced reports whether there was a complete sync since the start, and since agent time last jumped.
func (c *Compactor) Synced() bool { return c.caughtUp() != 0 }

// SyncedAt returns the agent time at which the last complete sync began, or 0 if Synced is false.
func (c *Compactor) SyncedAt() int64 { return c.caughtUp() }

// caughtUp returns the agent time at which the last complete sync began, or 0 if there was none since agent time last jumped.
func (c *Compactor) caughtUp() int64 {
	jumps := c.loop.Clock.Jumps()
	c.contact.mu.Lock()
	defer c.contact.mu.Unlock()
	if jumps != c.contact.jumps {
		return 0
	}
	return c.contact.at
}

// checkClock reports why agent time is in doubt, and nil if it is not. The apply loop must not call it.
func (c *Compactor) checkClock() error {
	if why := cmp.Or(c.doubt(), c.loop.ClockRefusal()); why != "" {
		return fmt.Errorf("%w: the clock is wrong or in doubt: %s", ErrStays, why)
	}
	return nil
}
