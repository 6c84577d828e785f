package gates

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/staging"
	"syncagent/internal/holdup"
	"syncagent/internal/record"
	"syncagent/p2p"
	"syncagent/sync/mirror"
	"syncagent/sync/wave"
)

func TestGateLogsEachReasonOfAWaitOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		dir, caughtUp := t.TempDir(), make(chan struct{})
		o := Options{
			Store:    staging.New(mirrortest.LoneStore(t), record.PublicKey{1}, func() bool { return true }, staging.OpenTaken(dir)),
			Log:      slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})),
			CaughtUp: caughtUp,
			Peers:    func() []p2p.PeerStatus { return nil },
			Paused:   func() bool { return true },
		}
		g := New(o, filepath.Join(dir, "waves.json")).NewGate("/d", state.WaveSettings{Steps: wave.Steps{"1", "all"}})
		g.ctx = t.Context()
		lookThrice := func() {
			for range 3 {
				_, looked := g.decide([]mirror.Planned{{Path: "/app/site", Version: at(20), Had: at(2)}})
				<-looked
				time.Sleep(2 * time.Second)
			}
		}
		lookThrice()
		close(caughtUp)
		lookThrice()
		for _, kind := range []holdup.ReasonKind{holdup.WaitStarting, holdup.WaitPaused} {
			if n := strings.Count(log.String(), holdup.Reason{Kind: kind}.String()); n != 1 {
				t.Errorf("%q is logged %d times:\n%s", kind, n, &log)
			}
		}
	})
}
