package mirrorset

import (
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/config"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

func TestOnlyAMirrorWithoutProgressIsStalled(t *testing.T) {
	t.Parallel()
	for perByte, want := range map[time.Duration]bool{0: false, stall.Limit - 5*time.Second: false, stall.Limit + 5*time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			m, err := mirrors.New(&config.MirrorConfig{Name: "m", Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, mirrortest.SlowSource{PerByte: perByte},
				mirrors.Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = m.Run(t.Context()) }()
			stalled := false
			for range 400 {
				time.Sleep(time.Second)
				synctest.Wait() // a byte may arrive at this very instant
				found := alarmsOf([]state.Mirror{stateOfMirror(m)}, nil, time.Now())
				if found[alarmcode.MirrorStalled]["m"].Message == "" {
					continue
				}
				stalled = true
				if p, _ := m.Progress("/p/a"); !strings.Contains(p.Fault.String(), "no progress") || len(found) > 1 {
					t.Fatalf("--wait gets %q, and the alarms are %v", p.Fault, found)
				}
			}
			if s := m.Status(); stalled != want || s.State != mirror.StateOK || s.Files != 1 {
				t.Errorf("%s a byte: it was stalled: %t; at the end: %+v", perByte, stalled, s)
			}
		})
	}
}
