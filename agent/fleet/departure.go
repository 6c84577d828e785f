package fleet

import (
	"sync"
)

// Departure records that this host leaves: from the start of a call of Leave until it fails, or else until the agent restarts. The host
// says so before it asks others, so two hosts that leave at once cannot vouch for each other.
//
// The zero value is a host that stays, and so is nil. It is safe for concurrent use.
type Departure struct {
	mu    sync.Mutex
	calls int // of Leave that run, or have succeeded
}

func (d *Departure) begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls++
}

// fail takes back one call of begin.
func (d *Departure) fail() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.calls--
}

func (d *Departure) begun() bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls > 0
}
