package trigger

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"
)

// TestFailedIsOfTheChangesThatARunSaw holds that a failure counts for what the run was for, not for another path or a later change,
// whatever write that has.
func TestFailedIsOfTheChangesThatARunSaw(t *testing.T) {
	t.Parallel()
	b := newBench(t, Options{}, Spec{Path: "/p", Command: "test -e OUT"})
	for i, write := range []string{"5", "6", "4", "4", ""} {
		failed := func(path string, want bool) {
			t.Helper()
			if got, _ := b.r.Failed(path); (got != "") != want || want && !strings.Contains(got, "exit status 1") {
				t.Errorf("%s at %q: %q", path, write, got)
			}
		}
		b.r.Notify(uint64(i+1), []Change{{"/p/a", write}})
		failed("/p/a", false) // no run has seen it
		if b.r.RunPending(context.Background(), nil) == nil {
			t.Fatal("it succeeded")
		}
		failed("/p/a", true)
		failed("/p/b", false)
	}
}

// A new change may be the repair, so it does not wait for the retry delay: neither after a failed run nor during one.
func TestRepairEndsTheRetryDelay(t *testing.T) {
	t.Parallel()
	for _, during := range []bool{false, true} {
		b := newBench(t, Options{DebounceMin: time.Millisecond, RetryMin: time.Hour, RetryMax: time.Hour},
			Spec{Path: "/p", Command: "echo x >>OUT; until test -e OUT.go; do sleep 0.01; done; grep -q repair"})
		finish := func() {
			if err := os.WriteFile(b.out+".go", nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		b.start()
		b.r.Notify(1, changes("/p/bad"))
		b.eventually("a run", func() bool { return b.output() != "" })
		if !during {
			finish()
			b.eventually("a failure", func() bool { return b.r.Status()[0].Runs == 1 })
		}
		b.r.Notify(2, changes("/p/repair"))
		finish()
		b.eventually("a run for the repair", func() bool { return b.dones() == "t0:2" })
	}
}
