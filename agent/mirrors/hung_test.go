package mirrors

import (
	"context"
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/config"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

func TestAStopLeavesAHungMirrorBehind(t *testing.T) {
	t.Parallel()
	const hang = 3 * stall.Limit
	for dirHangs, within := range map[bool]time.Duration{true: 5 * time.Second, false: stall.Limit + 5*time.Second} {
		synctest.Test(t, func(t *testing.T) {
			m, err := New(&config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, mirrortest.SlowSource{PerByte: hang},
				Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			disk := Disk{LookUp: func(string) {
				if dirHangs {
					time.Sleep(hang)
				}
			}}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			start := time.Now()
			if err := NewLocal(m, Agent{Disk: &disk}).Run(ctx, nil); err != nil || time.Since(start) > within {
				t.Errorf("the directory hangs: %t; the stop took %s: %v", dirHangs, time.Since(start), err)
			}
			time.Sleep(20 * hang) // until the mirror has ended
		})
	}
}

// The successor finds the journal locked. It must not blame another process for that.
func TestSuccessorOfAHungMirrorIsStalled(t *testing.T) {
	t.Parallel()
	const hang = 3 * stall.Limit
	synctest.Test(t, func(t *testing.T) {
		settings, setup := config.MirrorConfig{Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour}
		old, err := New(&settings, mirrortest.SlowSource{PerByte: hang}, setup)
		next, err2 := New(&settings, mirrortest.SlowSource{}, setup)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		disk := Disk{LookUp: func(string) {}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := old.runUnlessHung(ctx, &disk); err != nil {
			t.Fatal(err)
		}
		running, stop := context.WithCancel(t.Context())
		var ends sync.WaitGroup
		defer ends.Wait()
		defer stop()
		ends.Go(func() { _ = next.runUnlessHung(running, &disk) })
		time.Sleep(10 * time.Second)
		if s := next.Status(); s.Cause != alarmcode.CauseStalled {
			t.Errorf("while the old one hangs: %+v", s)
		}
		time.Sleep(20 * hang)
		if s := next.Status(); s.State != mirror.StateOK {
			t.Errorf("after it has ended: %+v", s)
		}
	})
}
