package lives

import (
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/internal/test/testkit"
)

// A delete of a prefix takes heartbeats along. Their hosts write them again, and the renewals soon push the delete out of the history.
func TestUndoOfADeleteLeavesHeartbeatsToTheirHosts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	fromToday(t, func(t *testing.T) {
		h := foundedFleet(t, 1).depot
		h.stop()
		text, err := os.ReadFile(h.config())
		must(t, err)
		settings := strings.Replace(string(text), "\nregistrations: []", "", 1) + "\nregistrations: [{path: '/up/{self}', text: here, ttl: 3s}]\n"
		must(t, os.WriteFile(h.config(), []byte(settings), 0o600))
		h.start()
		h.run("put", "/up/template", "good")
		for _, pause := range []time.Duration{2 * time.Second, 3 * time.Minute} {
			time.Sleep(5 * time.Second)
			h.run("get", "/up/ci")
			h.run("rm", "-r", "/up", "-y")
			id := h.changes()[0].ID
			time.Sleep(pause)
			h.run("undo", id, "-y")
			if got := h.run("get", "/up/template").stdout + h.run("get", "/up/ci").stdout; got != "goodhere" {
				t.Errorf("after %v: %q", pause, got)
			}
		}
	})
}
