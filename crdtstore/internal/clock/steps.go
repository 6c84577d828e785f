package clock

import (
	"sync"
	"time"
)

// steps lists the work in progress that may wait for the disk: turns, syncs, and files of chunks.
type steps struct {
	mu    sync.Mutex
	last  uint64
	began map[uint64]time.Duration // monotonic clock
}

// Begin notes that a step begins. The caller ends it.
func (c *Agent) Begin() (end func()) {
	_, now := c.Now()
	c.steps.mu.Lock()
	defer c.steps.mu.Unlock()
	c.steps.last++
	n := c.steps.last
	c.steps.began[n] = now
	return func() {
		c.steps.mu.Lock()
		defer c.steps.mu.Unlock()
		delete(c.steps.began, n)
	}
}

// AtWork returns how long the oldest unfinished step has taken so far, 0 if there is none. A step takes milliseconds,
// on a slow disk a second or two. One that takes much longer waits for a disk that hangs. AtWork itself never waits.
func (c *Agent) AtWork() (longest time.Duration) {
	_, now := c.Now()
	c.steps.mu.Lock()
	defer c.steps.mu.Unlock()
	for _, began := range c.steps.began {
		longest = max(longest, now-began)
	}
	return longest
}
