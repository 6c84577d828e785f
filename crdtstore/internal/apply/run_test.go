package apply

import (
	"math"
	"testing"
	"time"

	"syncagent/crdtstore/internal/clock"
	"syncagent/crdtstore/internal/missing"
	"syncagent/internal/record"
)

// stillClock stands still at a time in Unix milliseconds.
type stillClock int64

func (c stillClock) Now() (time.Time, time.Duration) { return time.UnixMilli(int64(c)), 0 }

// TestIdleWhateverFallsDueNext: an expiry in centuries, or a write dated so, is no reason to make turns without a pause.
func TestIdleWhateverFallsDueNext(t *testing.T) {
	t.Parallel()
	const now = 1_790_000_000_000
	for wake, want := range map[int64]time.Duration{
		0:                        time.Minute, // nothing
		now - 1:                  0,
		now + 20:                 20 * time.Millisecond,
		now + 9_300_000_000_000:  time.Minute, // more than a time.Duration holds
		253_402_300_799_999:      time.Minute, // the end of the year 9999
		(^record.HLC(0)).Milli(): time.Minute,
		math.MaxInt64:            time.Minute,
	} {
		l := &Loop{Wants: missing.New(nil), Clock: clock.New(stillClock(now)), wake: wake}
		if got := l.idle(); got != want {
			t.Errorf("with something due at %d the loop sleeps for %s, want %s", wake, got, want)
		}
	}
}
