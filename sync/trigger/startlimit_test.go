package trigger

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestStartLimitIsResetOnlyForAUnitThatTheCommandCouldNotStart(t *testing.T) {
	const before, during = 1, int64(1) << 52 // microseconds since the boot
	for name, c := range map[string]struct {
		command, output  string
		changed, started int64
		mayReset, reset  bool
	}{
		"refused":             {"systemctl -q restart lb", "", during, before, true, true},
		"refused in a script": {"/bin/reload", "Job for lb.service failed.", during, before, true, true},
		"it has started":      {"systemctl restart lb", "", during, during, true, false},
		"it failed earlier":   {"systemctl reload lb", "", before, before, true, false},
		"another unit":        {"systemctl restart lb2", "Job for lb2.service failed.", during, before, true, false},
		"without the right":   {"systemctl restart lb", "", during, before, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			dir, original := t.TempDir(), systemdRuns
			t.Cleanup(func() { systemdRuns = original })
			systemdRuns = dir
			t.Setenv("PATH", dir)
			script := fmt.Sprintf(`#!/bin/sh
case $2 in
show) printf 'Names=other.service\nActiveState=failed\n\nNames=lb.service\nActiveState=failed\n'
	printf 'StateChangeTimestampMonotonic=%d\nInactiveExitTimestampMonotonic=%d\n';;
*) %t && echo "$2 $4 $5" > '%s/reset';;
esac`, c.changed, c.started, c.mayReset, dir)
			if err := os.WriteFile(filepath.Join(dir, "systemctl"), []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			runs := 0
			run := func(context.Context, Command, []byte, []string) Result {
				runs++
				if reset, _ := os.ReadFile(filepath.Join(dir, "reset")); string(reset) == "reset-failed lb.service \n" {
					return Result{}
				}
				return Result{Exit: 1, Output: []byte(c.output), Err: errors.New("exit status 1")}
			}
			r := New(Options{}).Try(t.Context(), Command{Args: []string{c.command}, Timeout: time.Minute}, run, []Change{{Path: "/a"}})
			if (r.Err == nil) != c.reset || (runs == 2) != c.reset {
				t.Errorf("%d runs, error %v", runs, r.Err)
			}
		})
	}
}
