// Package clock keeps agent time, by which writes are dated, and measures how long work that waits for the disk has taken.
// Nothing here blocks, and all of it is safe for concurrent use.
package clock

import (
	"sync"
	"time"

	"syncagent/crdtstore/fault"
)

// Source is where a store gets the time from. Tests have their own.
type Source interface {
	// Now returns the wall clock, which may jump, and a clock that only moves forward.
	Now() (wall time.Time, monotonic time.Duration)
}

type systemClock struct{ start time.Time }

func (c systemClock) Now() (time.Time, time.Duration) {
	now := time.Now()
	return now.Add(fault.ClockOffset()), now.Sub(c.start)
}

// sleepFrom is by how much agent time has to jump to count as a sleep, and for how long after it SleptFor reports it.
const sleepFrom = time.Hour

// Agent reads agent time, by which writes are dated: the wall clock, but it never goes back, neither when the clock is set nor
// over a restart.
type Agent struct {
	Source
	mu    sync.Mutex
	time  int64         // agent time at its last reading, Unix milliseconds
	mono  time.Duration // monotonic clock at that reading
	slept time.Duration // by how much agent time jumped last, because this agent was off or its machine slept
	woke  int64         // agent time after that
	jumps uint64        // how often agent time was set, or jumped ahead
	steps steps
}

// New returns agent time by a clock, or by that of the system if c is nil.
func New(c Source) *Agent {
	if c == nil {
		c = systemClock{time.Now()}
	}
	_, mono := c.Now()
	return &Agent{Source: c, mono: mono, steps: steps{began: make(map[uint64]time.Duration)}}
}

// Set sets agent time, Unix milliseconds.
func (c *Agent) Set(ms int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.time = ms
	c.jumps++
}

// Milli returns agent time in Unix milliseconds.
func (c *Agent) Milli() int64 {
	wall, mono := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Only whole milliseconds are carried over, so that many short calls lose no time.
	elapsed := (mono - c.mono).Milliseconds()
	c.mono += time.Duration(elapsed) * time.Millisecond
	before := c.time
	c.time = max(wall.UnixMilli(), before+elapsed)
	if jump := c.time - before - elapsed; before != 0 && jump > sleepFrom.Milliseconds() {
		c.slept, c.woke = time.Duration(jump)*time.Millisecond, c.time
		c.jumps++
	}
	return c.time
}

// SleptFor returns for how long this agent was off, or its machine slept, if that ended less than an hour ago.
func (c *Agent) SleptFor() time.Duration {
	now := c.Milli()
	c.mu.Lock()
	defer c.mu.Unlock()
	if now-c.woke > sleepFrom.Milliseconds() {
		return 0
	}
	return c.slept
}

// Jumps counts how often agent time was set, or jumped ahead by more than an hour. A comparison with other clocks holds until the next jump.
func (c *Agent) Jumps() uint64 {
	c.Milli()
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.jumps
}

// Time returns agent time.
func (c *Agent) Time() time.Time { return time.UnixMilli(c.Milli()).UTC() }
