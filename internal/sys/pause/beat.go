package pause

import (
	"context"
	"iter"
	"math/rand/v2"
	"sync/atomic"
	"time"
)

// A process may have hundreds of routine checks, and a wake-up costs more than a check. So they all run at *beats*: the multiples of
// their period by the clock.

// IdleBeat is the period of all routine checks in a process that has nothing to do.
const IdleBeat = 10 * time.Second

var shift atomic.Int64 // a time.Duration

// ShiftBeats moves the beats of this process by a random time, so that the hosts of a network do not all act at the same moment.
func ShiftBeats() { shift.Store(int64(rand.N(time.Minute))) }

// ToBeat returns the time until the next beat of the period d, which is at most d.
func ToBeat(d time.Duration) time.Duration {
	now := time.Now().Add(time.Duration(shift.Load()))
	return now.Truncate(d).Add(d).Sub(now)
}

// Beat returns a channel that receives at the next beat.
func Beat(d time.Duration) <-chan time.Time { return time.After(ToBeat(d)) }

// ForBeat returns true at the next beat, or false as soon as ctx ends.
func ForBeat(ctx context.Context, d time.Duration) bool { return For(ctx, ToBeat(d)) }

// Beats yields the time of each beat until ctx ends. It skips the beats that pass while the body of the loop runs. Unlike a loop over
// ForBeat, it makes no garbage at a beat.
func Beats(ctx context.Context, d time.Duration) iter.Seq[time.Time] {
	return func(yield func(time.Time) bool) {
		timer := time.NewTimer(ToBeat(d))
		defer timer.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-timer.C:
			}
			if !yield(time.Now()) {
				return
			}
			timer.Reset(ToBeat(d))
		}
	}
}
