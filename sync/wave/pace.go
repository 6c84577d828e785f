package wave

import (
	"slices"
	"time"
)

// Pace is a further limit on one change. A services file has the steps of its follower, by which the hosts find each other. It must
// also keep to the waves of each service that it changes.
type Pace struct {
	Steps Steps
	Hold  time.Duration
}

// SetPaces gives the next Look the paces of its change. The longest hold applies, and the fewest hosts that any steps allow.
func (t *Turn) SetPaces(paces []Pace) {
	t.paces, t.hold = paces, t.ownHold
	for _, p := range paces {
		t.hold = max(t.hold, p.Hold)
	}
}

// Hold returns for how long other hosts must have run the change.
func (t *Turn) Hold() time.Duration { return t.hold }

// allowedByPaces returns how many of n hosts may have the change by the paces.
func (t *tally) allowedByPaces(n int) (allowed int) {
	allowed = n + 1 // no limit, whichever hosts are counted
	for _, p := range t.paces {
		step, most := p.Steps.current(t.healthy, n)
		if !p.Steps.open(step) {
			allowed = min(allowed, most)
		}
	}
	return allowed
}

// isPaced reports whether a pace limits the change among n hosts, or may do so among more.
func (t *tally) isPaced(n int) bool {
	return slices.ContainsFunc(t.paces, func(p Pace) bool {
		step, _ := p.Steps.current(t.healthy, n)
		return !p.Steps.open(step)
	})
}
