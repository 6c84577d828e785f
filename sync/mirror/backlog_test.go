package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/sync/trigger"
)

// startSlow fills the directory, and starts the mirror again after some writes. From then on its command times out, unless it has more
// time than the setting. Then overtime decides.
func startSlow(t *testing.T, first []op, write func(*guardedBench), overtime func(context.Context) error) *guardedBench {
	g := newGuardedBench(t, "rollback")
	g.opt.Timeout = 10 * time.Millisecond
	g.src.write(first...)
	g.restart()
	g.stop()
	write(g)
	g.m = g.mirror()
	g.m.run = func(ctx context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
		if c.Timeout == g.opt.Timeout {
			return trigger.Result{Err: trigger.ErrTimedOut}
		}
		return trigger.Result{Err: overtime(ctx)}
	}
	g.stop = g.start(g.m)
	return g
}

func TestRollbackGivesASlowApplicationMoreTime(t *testing.T) {
	t.Parallel()
	change := func(g *guardedBench) { g.src.write(put("/p/conf", "2")) }
	g := startSlow(t, []op{put("/p/conf", "1")}, change, func(context.Context) error { return nil })
	eventually(t, "the refusal", func() bool { return g.m.Status().State == StateIncomplete })
	if why := g.m.Status().LastError; !strings.Contains(why, "`timeout`") || strings.Contains(why, "tried again") {
		t.Errorf("the alarm says %q", why)
	}
	g.await("conf=1")
}

// In overtime the command hangs until it is killed.
func TestNothingWaitsForOvertime(t *testing.T) {
	t.Parallel()
	nothing := func(*guardedBench) {}
	revoke := func(g *guardedBench) { g.src.writeFor(Revoked, del("/p/key")) }
	for name, c := range map[string]struct {
		ttl           time.Duration
		before, later func(*guardedBench)
	}{
		"a later change":                 {time.Hour, nothing, func(g *guardedBench) { g.src.write(del("/p/key")) }},
		"a later revocation":             {time.Hour, nothing, revoke},
		"a revocation in the same step":  {time.Hour, revoke, nothing},
		"the expiry of a replaced value": {2 * time.Second, func(g *guardedBench) { g.src.write(put("/p/key", "2")) }, nothing},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var hangs atomic.Bool
			first := []op{put("/p/conf", "1"), put("/p/key", "1").until(time.Now().Add(c.ttl))}
			g := startSlow(t, first, func(g *guardedBench) {
				g.src.write(put("/p/conf", "2"))
				c.before(g)
			}, func(ctx context.Context) error {
				hangs.Store(true)
				<-ctx.Done()
				return ctx.Err()
			})
			eventually(t, "the run of the rollback", hangs.Load)
			c.later(g)
			eventually(t, "the key is gone", func() bool { return !strings.Contains(stateOf(g.dir), "key=1") })
		})
	}
}

// runSlow has a mirror with check and rollback, in virtual time. Once it has its files, its check refuses the script, and its command takes so long.
func runSlow(t *testing.T, takes time.Duration) *deployBench {
	b := &deployBench{bench: newGuardedBench(t, "check", "rollback").bench}
	b.source = &receivingSource{fakeSource: b.src}
	b.opt.NoWatch = true
	b.opt.Timeout = 30 * time.Second
	b.src.write(put("/p/page", "1"), put("/p/1.js", "x"), put("/p/key", "x"))
	var err error
	b.m, err = New(b.source, b.opt)
	must(t, err)
	began := time.Now()
	b.m.run = func(ctx context.Context, c trigger.Command, _ []byte, env []string) (r trigger.Result) {
		switch {
		case time.Since(began) < time.Second:
		case c.Args[0] == "check":
			if strings.Contains(stateOf(strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=")), "1.js") {
				r.Err = errors.New("exit status 1")
			}
		case !pause.For(ctx, min(takes, c.Timeout)), takes > c.Timeout:
			r.Err = trigger.ErrTimedOut
		}
		return r
	}
	b.start(b.m)
	b.after(time.Second, "ok 1.js=x key=x page=1")
	return b
}

func TestEditThatStaysEndsNoOvertime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := runSlow(t, 40*time.Second)
		must(t, os.Remove(b.path("1.js")))
		b.after(5*time.Minute, "held key=x page=1")
		b.src.write(put("/p/page", "2"))
		b.after(75*time.Second, "incomplete key=x page=1")
		if problems := b.m.Status().Problems; strings.Contains(fmt.Sprint(problems), "failed too") {
			t.Errorf("the run of the rollback was cut short: %v", problems)
		}
	})
}

func TestDelayedChangeWaitsForNoOvertime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := runSlow(t, time.Hour)
		b.src.writeFor(Revoked, del("/p/key"))
		b.after(20*time.Minute, "incomplete 1.js=x page=1")
		b.deploy(Incoming{})
		for began := time.Now(); stateOf(b.dir) != "page=2"; time.Sleep(time.Second) {
			if time.Since(began) > 2*time.Minute {
				t.Fatal("the change still waits")
			}
		}
	})
}

func TestFinalRefusalPromisesNoRetry(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := runSlow(t, 100*time.Second)
		b.src.write(put("/p/page", "2"), del("/p/1.js"))
		b.after(time.Hour, "incomplete 1.js=x key=x page=1")
		if why := b.m.Status().LastError; !strings.Contains(why, "failed too") || strings.Contains(why, "tried again") {
			t.Errorf("the alarm says %q", why)
		}
	})
}
