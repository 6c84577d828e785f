// Package clock keeps agent time, by which writes are dated and values expire, and measures how long work that waits for the disk has taken.
// Nothing here blocks, and all of it is safe for concurrent use.
package clock

import (
	"sync"
	"time"

	"syncagent/internal/test/fault"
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

// SleepFrom is by how much agent time has to jump to count as a sleep, and for how long the agent runs after it until it stops counting.
const SleepFrom = time.Hour

// Sleep is a jump of agent time, because the agent was off or its machine slept.
type Sleep struct {
	For  time.Duration
	Woke int64 // agent time after it, Unix milliseconds
}

// counts reports whether the sleep still counts at an agent time.
func (s Sleep) counts(now int64) bool {
	return s.For > 0 && now >= s.Woke && now-s.Woke <= SleepFrom.Milliseconds()
}

// Agent reads agent time. It follows the wall clock forward, but goes back only by Set or StepBack, also over a restart.
//
// After StepBack, the peak is the highest agent time so far. Values expire by agent time, and versions are dated and fall due by the
// peak. So a corrected clock judges new values, while nothing that has happened is undone.
type Agent struct {
	Source
	mu    sync.Mutex
	time  int64         // agent time at its last reading, Unix milliseconds
	mono  time.Duration // monotonic clock at that reading
	peak  int64         // the highest agent time before a StepBack; 0: there was none since Set
	sleep Sleep         // the last one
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
	c.time, c.peak = ms, 0
	c.jumps++
}

// StepBack sets agent time to the wall clock, and keeps its peak.
func (c *Agent) StepBack() {
	_, peak := c.Read()
	wall, mono := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.peak = max(peak, c.time)
	c.time, c.mono = wall.UnixMilli(), mono
	c.jumps++
}

// Milli returns agent time in Unix milliseconds.
func (c *Agent) Milli() int64 {
	now, _ := c.Read()
	return now
}

// Peak returns the highest agent time so far, in Unix milliseconds.
func (c *Agent) Peak() int64 {
	_, peak := c.Read()
	return peak
}

// Read returns Milli and Peak of one moment.
func (c *Agent) Read() (now, peak int64) {
	wall, mono := c.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	// Only whole milliseconds are carried over, so that many short calls lose no time.
	elapsed := (mono - c.mono).Milliseconds()
	c.mono += time.Duration(elapsed) * time.Millisecond
	before := c.time
	c.time = max(wall.UnixMilli(), before+elapsed)
	if jump := c.time - before - elapsed; before != 0 && jump > SleepFrom.Milliseconds() {
		if !c.sleep.counts(max(before, c.peak)) {
			c.sleep = Sleep{Woke: c.time - jump}
		}
		// Two sleeps with a short run between them count as one. That run is taken off the hour, so the hour ends.
		c.sleep.For += time.Duration(jump) * time.Millisecond
		c.sleep.Woke += jump
		c.jumps++
	}
	return c.time, max(c.time, c.peak)
}

// Sleep returns the last sleep if it still counts, or else the zero value.
func (c *Agent) Sleep() Sleep {
	now := c.Peak()
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.sleep.counts(now) {
		return Sleep{}
	}
	return c.sleep
}

// SetSleep sets the last sleep of an earlier run.
func (c *Agent) SetSleep(s Sleep) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sleep = s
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
