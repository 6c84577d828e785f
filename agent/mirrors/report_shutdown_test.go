package mirrors

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"syncagent/internal/sys/interrupt"
)

func TestServiceSaysThatItsHostStopsOnlyIfSystemdSaysSo(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte("#!/bin/sh\necho $STATE; exit 1\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir)
	reported := make(chan struct{})
	close(reported)
	for _, c := range []struct {
		invocation, state string
		end               error
		signsOff, says    bool
	}{
		{"1", "stopping", context.Canceled, false, true},
		{"1", "stopping", context.Canceled, true, false},
		{"1", "17 syncagent.service restart waiting", context.Canceled, false, true},
		{"1", "17 syncagent.service stop waiting", context.Canceled, false, false},
		{"1", "degraded", context.Canceled, false, false},
		{"1", "stopping", interrupt.ErrSignal, false, false},
		{"", "stopping", context.Canceled, false, false},
	} {
		t.Setenv("INVOCATION_ID", c.invocation)
		t.Setenv("STATE", c.state)
		ctx, end := context.WithCancelCause(t.Context())
		end(c.end)
		one := Mirror{signsOff: c.signsOff}
		one.reportShutdown(ctx, reported)
		if one.hostStops.Load() != c.says {
			t.Errorf("%+v: it says the opposite", c)
		}
	}
}
