package lives

import (
	"testing"
	"testing/synctest"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/test/testkit"
)

// An agent waits for ten minutes in one call.
func TestWaitLastsLongerThanOneCall(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		put := func(value, hosts string, code int, least, most time.Duration) {
			t.Helper()
			began := time.Now()
			r := s.hub.try("put", "/app/file", value, "--wait", hosts, "--for", "triggered", "--timeout", "15m")
			if took := time.Since(began); r.code != code || took < least || took > most {
				t.Errorf("after %s, want exit code %d after %s to %s: %v", took, code, least, most, r)
			}
		}
		put("bad", "all", cli.ExitReplicas, 0, time.Minute)
		s.shops[0].stop()
		put("second", "all", cli.ExitReplicas, 15*time.Minute, 16*time.Minute)
		started := make(chan struct{})
		time.AfterFunc(12*time.Minute, func() {
			defer close(started)
			s.shops[0].start()
		})
		put("third", "all", cli.ExitOK, 12*time.Minute, 13*time.Minute)
		<-started
	})
}
