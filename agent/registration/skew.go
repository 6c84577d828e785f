package registration

import (
	"context"
	"slices"
	"time"

	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/pause"
)

// Peer is a connected host.
type Peer struct {
	Key  record.PublicKey
	Name string
	Skew time.Duration // its agent time minus ours
}

// sameClock is how far two clocks may be apart and still confirm each other. The alarm clock-off has the same limit.
const sameClock = 5 * time.Minute

// firstPeerWait is how long after the start a heartbeat waits for a peer that confirms the clock.
const firstPeerWait = 3 * time.Second

// checkClock lets the peers judge the clock before a renewal. If they are enough to show that it is wrong, MendClock has nothing to take back.
func (r *Registry) checkClock(ctx context.Context) {
	for time.Since(r.started) <= firstPeerWait && !r.confirms(0) {
		if !pause.For(ctx, 50*time.Millisecond) {
			return
		}
	}
	r.o.JudgeClock(time.Now())
}

// confirms reports whether a peer is behind agent time by about so much, or there is no other member to ask.
func (r *Registry) confirms(behind time.Duration) bool {
	agrees := func(p Peer) bool { return (p.Skew + behind).Abs() <= sameClock }
	return r.o.Store.Policy().MemberCount() <= 1 || slices.ContainsFunc(r.o.Peers(), agrees)
}

// mendAgain is the pause after a failure of MendClock, which may have read the whole store.
const mendAgain = time.Minute

// MendClock takes back the registrations that were written with a clock that was far ahead, once a peer confirms the corrected one. Other
// hosts do not show them yet. But when their time came, they would list a host that has failed since. Call it every few seconds.
func (r *Registry) MendClock(ctx context.Context) {
	var err error
	ahead, _ := r.o.Store.ClockAhead()
	switch {
	case !r.confirms(ahead):
	case ahead > sameClock:
		err = r.o.Store.ConfirmClock(ctx)
	default:
		err = r.o.Store.RecantRegistrations(ctx, r.reclaim)
	}
	if err != nil && ctx.Err() == nil {
		r.o.Log.Warn("cannot take back what was registered while the clock was ahead", "error", err, "retry_in", mendAgain)
		pause.For(ctx, mendAgain)
	}
}

// reclaim has the next look see to paths whose last writes are taken back. One may have been the delete of a fact.
func (r *Registry) reclaim(paths []string) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.state.reclaim(paths)
	r.changed.Notify()
	return r.state.save()
}

// leastSkew is more than a busy host gets wrong when it compares clocks.
const leastSkew = 2 * time.Second

// skewFaults returns errors if the clock of a reader is too far off for a heartbeat. A renewal comes when two thirds of the TTL are left,
// less the time of the probe. A reader that is ahead loses the value in between, and one that is behind keeps a dead host.
func skewFaults(ttl time.Duration, readers []Peer) (early, late error) {
	skewed := func(p Peer, how string) error {
		return fault{alarmcode.CauseSkew, "the clock of " + p.Name + " is " + how + ": compare the clocks (date -u), and fix the time service where it is wrong"}
	}
	for _, p := range readers {
		switch {
		case p.Skew > max(ttl/2, leastSkew):
			early = skewed(p, "ahead of this host's by more than half of the ttl, so the value expires there too early")
		case -p.Skew > ttl:
			late = skewed(p, "behind this host's by more than the ttl, so the value would expire there too late")
		}
	}
	return early, late
}
