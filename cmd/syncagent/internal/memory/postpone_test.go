package memory

import (
	"os"
	"os/exec"
	"runtime/debug"
	"testing"
)

// alone runs the calling test in a process of its own, where no other test has set the pace of the collector. It returns true there.
func alone(t *testing.T, gogc string) bool {
	t.Helper()
	const marker = "SYNCAGENT_TEST_ALONE"
	if os.Getenv(marker) != "" {
		return true
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), marker+"=1", "GOGC="+gogc, "GORACE=atexit_sleep_ms=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

func TestOnlyTheFirstCollectionIsPostponed(t *testing.T) {
	if !alone(t, "") {
		return
	}
	Postpone()
	if goal := read("/gc/heap/goal:bytes"); goal < 8<<20 {
		t.Errorf("the first collection is due at %d bytes", goal)
	}
	collectUntil(t, func() bool { return read("/gc/gogc:percent") == usualPercent })
}

// The first collection calls Resume again, when the agent has already set its own pace.
func TestResumeActsOnce(t *testing.T) {
	if !alone(t, "") {
		return
	}
	Postpone()
	Resume()
	if percent := debug.SetGCPercent(50); percent != usualPercent {
		t.Errorf("after Resume the heap may grow by %d %%", percent)
	}
	Resume()
	if percent := read("/gc/gogc:percent"); percent != 50 {
		t.Errorf("a second Resume has set %d %%", percent)
	}
}

func TestPostponeKeepsTheOperatorsGOGC(t *testing.T) {
	if !alone(t, "70") {
		return
	}
	Postpone()
	Resume()
	if percent := read("/gc/gogc:percent"); percent != 70 {
		t.Errorf("the heap may grow by %d %%", percent)
	}
}
