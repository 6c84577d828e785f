package chaos

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/test/process"
)

// An agent and a service start while a mount hangs. Each thing on it raises an alarm, and the other mirror works.
func TestStartOnAHungMount(t *testing.T) {
	need(t)
	fleet := process.NewFleet(t, "a")
	h := fleet.Hosts[0]
	back, share, local := filepath.Join(h.Dir, "back"), filepath.Join(h.Dir, "share"), filepath.Join(h.Dir, "local")
	var f files
	if err := f.mount(t, back, share); err != nil {
		t.Skipf("bindfs does not work here: %v", err)
	}
	if err := errors.Join(os.Mkdir(back+"/triggers", 0o700), os.WriteFile(back+"/reload", []byte("#!/bin/sh\n"), 0o700),
		f.server.Process.Signal(syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	h.Configure(fmt.Sprintf("mirrors:\n- {prefix: /p, dir: %q, triggers_dir: %q, on_change: [%q], timeout: 5s}\n", local, share+"/triggers", share+"/reload"))
	fleet.StartWith(process.Everything)
	service, _ := h.Background("mirror", "/p", share+"/files")
	h.MustPut("/p/a", "1")
	alarms := func(want ...string) {
		t.Helper()
		err := eventually(2*time.Minute, func() error {
			var got []string
			for _, a := range h.Status().GetAlarms() {
				got = append(got, a.GetCode())
			}
			slices.Sort(got)
			if !slices.Equal(got, want) {
				return fmt.Errorf("the alarms are %v, want %v", got, want)
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	alarms("mirror-stalled", "trigger-failed", "trigger-files")
	h.MustPut("/p/a", "2")
	process.Eventually(t, func() error { return process.FileIs(local+"/a", "2") })

	if err := service.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	process.Eventually(t, func() error {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", service.Process.Pid))
		if err == nil && !strings.Contains(string(status), "(zombie)") {
			return errors.New("the service has not ended at SIGTERM")
		}
		return err
	})
	if err := f.server.Process.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	h.Background("mirror", "/p", share+"/files")
	alarms()
}
