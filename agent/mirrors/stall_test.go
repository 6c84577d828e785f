package mirrors

import (
	"context"
	"io"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/agent/config"
	"syncagent/internal/alarmcode"
	"syncagent/internal/record"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror"
)

// slowSource has one value of ten bytes, each of which takes a time.
type slowSource struct{ perByte time.Duration }

var slowFile = mirror.File{Path: "/p/a", Version: record.Version{HLC: 1}, Size: 10}

func (slowSource) List(_ context.Context, _ string, fn func(mirror.File) error) (string, error) {
	return "", fn(slowFile)
}

func (s slowSource) Fetch(_ context.Context, _ map[string]record.Version, fn func(mirror.File, io.Reader) error) error {
	return fn(slowFile, io.LimitReader(s, slowFile.Size))
}

func (s slowSource) Read([]byte) (int, error) {
	time.Sleep(s.perByte)
	return 1, nil
}

func (slowSource) Absences(context.Context, map[string]record.Version) (map[string]mirror.Absence, error) {
	return map[string]mirror.Absence{}, nil
}

func (slowSource) Watch(ctx context.Context, _, _ string, _ func(mirror.Change) error) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestOnlyAMirrorWithoutProgressIsStalled(t *testing.T) {
	t.Parallel()
	for perByte, want := range map[time.Duration]bool{0: false, stall.Limit - 5*time.Second: false, stall.Limit + 5*time.Second: true} {
		synctest.Test(t, func(t *testing.T) {
			m, err := New(&config.MirrorConfig{Name: "m", Prefix: "/p", Dir: filepath.Join(t.TempDir(), "d")}, slowSource{perByte},
				Setup{StateDir: t.TempDir(), Log: quiet(), Poll: time.Hour})
			if err != nil {
				t.Fatal(err)
			}
			go func() { _ = m.Run(t.Context()) }()
			stalled := false
			for range 400 {
				time.Sleep(time.Second)
				synctest.Wait() // a byte may arrive at this very instant
				found := alarmsOf([]state{m.state()}, nil, time.Now())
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
