package lives

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/test/testkit"
)

// In these tests, a shop has a service beside the mirror of its agent, and that agent restarts around a rollout.

// startService runs a mirror of /app as a command of its own, until stop is called.
func (h *host) startService() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		h.tryUntil(ctx, "mirror", "/app", filepath.Join(h.dir, "..", "served"), "--state-dir", filepath.Join(h.dir, "..", "state"))
	}()
	time.Sleep(5 * time.Second)
	return func() { cancel(); <-ended }
}

// withService runs a test with the arguments of a rollout, and with a function that stops the service of the first shop.
func withService(t *testing.T, test func(s *sites, rollOut []string, stopService func())) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := newSites(t, shapes[0], checkedMirror)
		from := filepath.Join(s.dir, "release")
		must(t, os.Mkdir(from, 0o755))
		must(t, os.WriteFile(filepath.Join(from, "file"), []byte("second"), 0o644))
		test(s, []string{"rollout", "start", "/app", "--from", from, "--steps", "all", "--hold", "1m"}, s.shops[0].startService())
	})
}

func TestRolloutLeavesOutAStoppedServiceWhoseAgentHasJustStarted(t *testing.T) {
	withService(t, func(s *sites, rollOut []string, stopService func()) {
		stopService()
		s.shops[0].stop()
		s.shops[0].start()
		time.Sleep(5 * time.Second)
		if r := s.hub.run(rollOut...); !strings.Contains(r.stderr, "its service does not run") {
			t.Errorf("the rollout does not name the service: %v", r)
		}
	})
}

func TestRolloutWaitsForTheServiceOfAHostThatRebootsInItsStep(t *testing.T) {
	withService(t, func(s *sites, rollOut []string, stopService func()) {
		done := s.hub.begin(s.hub, rollOut...)
		time.Sleep(10 * time.Second)
		s.shops[0].stop()
		stopService()
		s.shops[0].start()
		time.Sleep(20 * time.Second)
		defer s.shops[0].startService()()
		if r := <-done; r.code != 0 {
			t.Errorf("the rollout has failed: %v", r)
		}
	})
}
