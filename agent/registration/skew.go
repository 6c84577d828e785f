package registration

import (
	"context"
	"fmt"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Peer is a connected host.
type Peer struct {
	Key  record.PublicKey
	Name string
	Skew time.Duration // its agent time minus ours
}

// firstPeerWait is how long after the start a heartbeat waits for a peer that confirms the clock.
const firstPeerWait = 3 * time.Second

// checkClock lets the peers judge the clock before a renewal. A single write with a clock that is far ahead would keep the agent from
// following the corrected clock, until an operator resets it.
func (r *Registry) checkClock(ctx context.Context) {
	agrees := func(p Peer) bool { return p.Skew.Abs() <= time.Minute }
	for !slices.ContainsFunc(r.o.Peers(), agrees) {
		alone := r.o.Store.Policy().MemberCount() <= 1
		if alone || time.Since(r.started) > firstPeerWait || !pause.For(ctx, 50*time.Millisecond) {
			r.o.JudgeClock(time.Now())
			return
		}
	}
}

// leastSkew is more than a busy host gets wrong when it compares clocks.
const leastSkew = 2 * time.Second

// skewFaults returns errors if the clock of a reader is too far off for a heartbeat. A renewal comes when two thirds of the TTL are left,
// less the time of the probe. A reader that is ahead loses the value in between, and one that is behind keeps a dead host.
func skewFaults(ttl time.Duration, readers []Peer) (early, late error) {
	const advice = "compare the clocks (date -u), and fix the time service where it is wrong"
	for _, p := range readers {
		switch {
		case p.Skew > max(ttl/2, leastSkew):
			early = fmt.Errorf("the clock of %s is ahead of this host's by more than half of the ttl, so the value expires there too early: %s", p.Name, advice)
		case -p.Skew > ttl:
			late = fmt.Errorf("the clock of %s is behind this host's by more than the ttl, so the value would expire there too late: %s", p.Name, advice)
		}
	}
	return early, late
}
