package agent

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestBootWaitsForMissingValues(t *testing.T) {
	const never = time.Hour
	for name, c := range map[string]struct{ synced, arrives, want time.Duration }{
		"nothing is missing": {synced: time.Second, want: time.Second},
		"a value is late":    {synced: time.Second, arrives: 4 * time.Second, want: 4 * time.Second},
		"nobody has it":      {synced: time.Second, arrives: never, want: catchUpWait},
		"nobody answers":     {synced: never, want: catchUpWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			awaitComplete(t.Context(), func() bool { return time.Since(began) >= c.synced }, func() int {
				if time.Since(began) < c.arrives {
					return 1
				}
				return 0
			})
			if got := time.Since(began); got != c.want {
				t.Errorf("%s: ready after %v", name, got)
			}
		})
	}
}
