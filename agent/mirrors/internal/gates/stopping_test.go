package gates

import (
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror"
)

func TestG14_OnlyAHostThatStoppedBeforeAChangeIsPassedOver(t *testing.T) {
	for name, tc := range map[string]struct {
		written, arrived, asked time.Duration // after the host has said that it stops
		back, want              bool
	}{
		"stopped first":              {time.Second, time.Second, 2 * time.Second, false, true},
		"this host was behind":       {-time.Second, time.Second, 2 * time.Second, false, false},
		"the author's clock is fast": {time.Second, -time.Second, 2 * time.Second, false, false},
		"it is back":                 {time.Second, time.Second, 2 * time.Second, true, false},
		"long ago":                   {time.Second, time.Second, time.Hour, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var s stopping
				host, now := record.PublicKey{1}, time.Now()
				s.note(host, true, now)
				if tc.back {
					s.note(host, false, now)
				}
				time.Sleep(tc.asked)
				change := []mirror.Planned{{Version: record.Version{HLC: record.NewHLC(now.Add(tc.written))}}}
				if got := s.before(host, change, now.Add(tc.arrived)); got != tc.want {
					t.Errorf("got %t", got)
				}
			})
		})
	}
}
