package mirror

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

var errAway = errors.New("no agent")

// inOutageBench runs a test in virtual time. The mirror has the file site, and a private token for 20 seconds.
func inOutageBench(t *testing.T, guard []string, set func(*Options), test func(*testing.T, *guardedBench)) {
	synctest.Test(t, func(t *testing.T) {
		g := newGuardedBench(t, guard...)
		g.opt.NoWatch = true
		set(&g.opt)
		g.src.write(put("/p/site", "good"), putMode("/p/token", "1", 0o600).until(time.Now().Add(20*time.Second)))
		g.restart()
		g.await("site=good token=1")
		synctest.Wait()
		test(t, g)
	})
}

func asItIs(*Options) {}

// after lets time pass, and expects some files then.
func (g *guardedBench) after(d time.Duration, state string) {
	g.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	if got := stateOf(g.dir); got != state {
		g.t.Fatalf("the files are %q, want %q; the status is %+v", got, state, g.m.Status())
	}
}

func TestExpiryWithoutTheSourceLeavesAStoppedChangeStopped(t *testing.T) {
	for name := range guards {
		t.Run(name, func(t *testing.T) {
			inOutageBench(t, []string{name}, asItIs, func(t *testing.T, g *guardedBench) {
				g.src.write(put("/p/site", "bad"))
				g.awaitStopped(1)
				synctest.Wait()
				g.src.fail(errAway)
				g.after(29*time.Second, "site=good token=1")
				g.after(5*time.Second, "site=good")
				if runs := g.runs(); name == "rollback" && runs[len(runs)-1] != "site=good" {
					t.Errorf("the command saw %q", runs)
				}
				g.src.hide("/p/token")
				g.src.fail(nil)
				g.after(time.Minute, "site=good")
				if g.timesLoaded("bad") > 1 {
					t.Errorf("the command saw %q", g.runs())
				}
			})
		})
	}
}

func TestExpiryWithoutTheSourceKeepsAnEditInModeBoth(t *testing.T) {
	inOutageBench(t, nil, func(o *Options) { o.Mode = ModeBoth }, func(_ *testing.T, g *guardedBench) {
		g.src.fail(errAway)
		synctest.Wait()
		g.write("token", "edited")
		g.after(time.Minute, "site=good token=edited")
	})
}

func TestFileStaysIfOnlyAnEarlierReleaseKnowsIt(t *testing.T) {
	inOutageBench(t, nil, asItIs, func(t *testing.T, g *guardedBench) {
		g.stop()
		records, _ := filepath.Glob(g.state + "/*.leases")
		if len(records) != 1 || os.Remove(records[0]) != nil {
			t.Fatalf("the records are %q", records)
		}
		g.src.fail(errAway)
		g.restart()
		g.after(time.Hour, "site=good token=1")
	})
}

func TestRenewedPublicFileOutlastsTheSourceOnlyOnRequest(t *testing.T) {
	for keeps, files := range map[bool]string{true: "one=1 site=good", false: "site=good"} {
		inOutageBench(t, nil, func(o *Options) { o.KeepsRenewed = keeps }, func(t *testing.T, g *guardedBench) {
			for _, rotated := range []string{"1", "2"} { // each put has a new version
				g.src.write(backend("one", "1"), backend("rotated", rotated))
				synctest.Wait()
			}
			if renewed := g.m.Renewed(); len(renewed) != 1 || renewed[0] != "/p/one" {
				t.Errorf("renewed are %q", renewed)
			}
			g.src.fail(errAway)
			g.after(2*time.Hour, files)
		})
	}
}

func TestExpiryWhileTheSourceHangs(t *testing.T) {
	hangs := func(o *Options) {
		answers := true
		o.Await = func(ctx context.Context) error {
			if !answers {
				<-ctx.Done()
			}
			answers = false
			return ctx.Err()
		}
	}
	inOutageBench(t, nil, hangs, func(_ *testing.T, g *guardedBench) {
		g.after(70*time.Second, "site=good") // the watch has never reported the expiry
	})
}

func TestHeldMirrorRemovesAnExpiredFileOnTime(t *testing.T) {
	inOutageBench(t, nil, asItIs, func(_ *testing.T, g *guardedBench) {
		g.src.hide("/p/site", "/p/token")
		g.after(19*time.Second, "site=good token=1")
		g.after(2*time.Second, "site=good")
	})
}
