package mirrors

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"syncagent/internal/interrupt"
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
		says              bool
	}{
		{"1", "stopping", context.Canceled, true},
		{"1", "degraded", context.Canceled, false},
		{"1", "stopping", interrupt.ErrSignal, false},
		{"", "stopping", context.Canceled, false},
	} {
		t.Setenv("INVOCATION_ID", c.invocation)
		t.Setenv("STATE", c.state)
		ctx, end := context.WithCancelCause(t.Context())
		end(c.end)
		var one Mirror
		one.reportShutdown(ctx, reported)
		if one.hostStops.Load() != c.says {
			t.Errorf("%+v: it says the opposite", c)
		}
	}
}
