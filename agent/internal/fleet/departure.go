package fleet

import (
	"sync"

	"syncagent/crdtstore/record"
)

// Departure records that this host leaves: from the start of a call of Leave until it fails, or else until the agent restarts. The host
// says so before it asks others, so two hosts that leave at once cannot vouch for each other.
//
// The zero value is a host that stays, and so is nil. It is safe for concurrent use.
type Departure struct {
	mu    sync.Mutex
	calls int                       // of Leave that run, or have succeeded
	older map[record.PublicKey]bool // hosts of earlier releases that were asked during those calls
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
	if d.calls == 0 {
		d.older = nil
	}
}

func (d *Departure) begun() bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.calls > 0
}

// relyOn notes that this host may leave on the word of an earlier release, which cannot say whether it leaves too.
func (d *Departure) relyOn(host record.PublicKey) {
	if d == nil {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.calls == 0 {
		return
	}
	if d.older == nil {
		d.older = map[record.PublicKey]bool{}
	}
	d.older[host] = true
}

// reliesOn reports whether relyOn was called for a host. That host must not get a confirmation in return.
func (d *Departure) reliesOn(host record.PublicKey) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.older[host]
}
