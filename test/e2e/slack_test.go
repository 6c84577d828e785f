package e2e

import (
	"debug/buildinfo"
	"fmt"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"testing"

	"syncagent/test/process"
)

// An application that a command starts would keep the timer slack of that command for as long as it runs.
func TestCommandsDoNotInheritTheTimerSlack(t *testing.T) {
	t.Parallel()
	own, err := os.ReadFile("/proc/self/timerslack_ns")
	if err != nil {
		t.Skip(err)
	}
	dir := t.TempDir() // before the host, so that it is removed after the agent has ended
	h := process.NewFleet(t, "a").Hosts[0]
	tell := func(name string) string { return "cat /proc/self/timerslack_ns >" + filepath.Join(dir, name) }
	h.Configure(fmt.Sprintf("mirrors: [{prefix: /app, dir: %q, check: %q, on_change: %q}]\n", filepath.Join(dir, "files"), tell("check"), tell("agent")))
	h.Start()
	process.Eventually(t, func() error { return h.Put("/app/x", "1") })
	service, _ := h.Background("mirror", "/app", filepath.Join(dir, "other"), "--state-dir", filepath.Join(dir, "state"), "--on-change", tell("service"))
	for _, name := range []string{"check", "agent", "service"} {
		process.Eventually(t, func() error { return process.FileIs(filepath.Join(dir, name), string(own)) })
	}

	build, err := buildinfo.ReadFile(process.Program)
	if err != nil {
		t.Fatal(err)
	}
	static := slices.Contains(build.Settings, debug.BuildSetting{Key: "CGO_ENABLED", Value: "0"})
	if !static || string(own) != "50000\n" {
		return // the program keeps the slack that it was started with
	}
	for _, pid := range []int{h.Agent.Process.Pid, service.Process.Pid} {
		slack, err := os.ReadFile(fmt.Sprintf("/proc/%d/timerslack_ns", pid)) // only root may
		if err == nil && string(slack) != "1000000\n" {
			t.Errorf("process %d has a timer slack of %q ns, want a millisecond", pid, slack)
		}
	}
}
