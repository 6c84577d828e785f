package trigger

import (
	"context"
	"os"
	"strings"
	"testing"
	"time"
)

// TestFailedIsOfTheChangesThatARunSaw holds that a failure counts for what the run was for and for what came before it,
// not for a later change or another path, until a run succeeds.
func TestFailedIsOfTheChangesThatARunSaw(t *testing.T) {
	t.Parallel()
	b := newBench(t, Options{}, Spec{Path: "/p", Command: "test -e OUT"})
	b.r.Notify(1, []Change{{"/p/a", "5"}})
	failed := func(path, write string, want bool) {
		t.Helper()
		if got := b.r.Failed(Change{path, write}); (got != "") != want || want && !strings.Contains(got, "exit status 1") {
			t.Errorf("%s at %s: %q", path, write, got)
		}
	}
	failed("/p/a", "5", false)
	if b.r.RunPending(context.Background(), nil) == nil {
		t.Fatal("it succeeded")
	}
	failed("/p/a", "5", true)
	failed("/p/a", "4", true)
	failed("/p/a", "6", false)
	failed("/p/b", "5", false)
	b.r.Notify(2, []Change{{"/p/a", "6"}})
	failed("/p/a", "6", false) // no run has seen it
	if b.r.RunPending(context.Background(), nil) == nil {
		t.Fatal("it succeeded")
	}
	failed("/p/a", "6", true)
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
