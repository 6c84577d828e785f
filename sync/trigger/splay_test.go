package trigger

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// A splay delays a run by a part of it, anew for each change and after a restart. What comes meanwhile is seen by the same run.
func TestSplayDelaysEachRunByAnotherPart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := New(Options{Specs: []Spec{{Name: "a", Path: "/p", Command: "true"}}, DebounceMin: time.Second, Splay: time.Hour})
		one := r.triggers[0]
		seen := map[time.Duration]bool{}
		for range 20 {
			began := time.Now()
			r.Restore("a", 1, changes("/p/x"))
			due, waits := one.due(time.Second, time.Minute)
			if delay := due.Sub(began); !waits || delay < time.Second || delay > time.Hour+time.Second {
				t.Fatalf("runs after %s", delay)
			}
			seen[due.Sub(began)] = true
			time.Sleep(time.Second)
			r.Notify(2, changes("/p/y"))
			if later, _ := one.due(time.Second, time.Minute); later.Sub(due) != time.Second {
				t.Fatalf("another change moves the run by %s", later.Sub(due))
			}
			if b := one.take(); len(b.paths) != 2 {
				t.Fatalf("the run sees %v", b.paths)
			}
		}
		if len(seen) < 15 {
			t.Errorf("only %d different delays", len(seen))
		}
	})
}

// After a failure only the growing delays count, and a run that somebody waits for comes at once.
func TestSplayDelaysNoRepetition(t *testing.T) {
	t.Parallel()
	o := quick
	o.Splay = time.Hour
	b := newBench(t, o, Spec{Path: "/p", Command: `echo ran >> OUT; test "$(wc -l < OUT)" -gt 2`})
	b.r.Notify(1, changes("/p/x"))
	if err := b.r.RunPending(context.Background(), nil); err == nil {
		t.Fatal("it did not fail")
	}
	b.start()
	b.eventually("repeated until it works", func() bool { return strings.Count(b.output(), "ran") == 3 && !b.r.Status()[0].Pending })
}
