package mirror

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestUndoneEditIsLogged(t *testing.T) {
	t.Parallel()
	for _, opt := range []Options{{}, {Swap: SwapDirectory}, {Trial: []string{"true"}}} {
		b := newBench(t)
		var log strings.Builder
		b.opt.Swap, b.opt.Trial, b.opt.Log = opt.Swap, opt.Trial, slog.New(slog.NewTextHandler(&log, nil))
		lines := map[string]int{"edited": 1, "removed": 1, "chmod": 1, "replaced": 1, "deleted": 1, "updated": 0, "dropped": 0}
		for name := range lines {
			b.src.write(put("/p/d/"+name, "1"))
		}
		b.mustOnce()
		for _, name := range []string{"edited", "replaced", "deleted"} {
			b.write("d/"+name, "a secret")
		}
		must(t, os.Remove(b.path("d/removed")), os.Chmod(b.path("d/chmod"), 0o600))
		b.src.write(put("/p/d/replaced", "2"), del("/p/d/deleted"), putMode("/p/d/updated", "2", 0o600), del("/p/d/dropped"))
		b.mustOnce()
		b.mustOnce()
		for name, want := range lines {
			if got := strings.Count(log.String(), "path=d/"+name); got != want {
				t.Errorf("%d lines for %s in:\n%s", got, name, &log)
			}
		}
		if strings.Contains(log.String(), "a secret") {
			t.Error(&log)
		}
	}
}

func TestFileThatACommandKeepsChangingIsLeftAlone(t *testing.T) {
	t.Parallel()
	for command, swap := range map[string]Swap{
		"cp map map.db": SwapFiles, "chmod 600 map.db": SwapFiles, "rm -f map.db": SwapFiles,
		"cat map > map.db": SwapDirectory, "sed -i s/1/2/ map.db": SwapDirectory,
	} {
		t.Run(command, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			runs := filepath.Join(t.TempDir(), "runs")
			b.src.write(put("/p/map", "2"), put("/p/map.db", "1"))
			b.opt.Trial = shell("cd '" + b.dir + "' && " + command + " && echo >> '" + runs + "'")
			b.opt.Swap, b.opt.Recheck = swap, 200*time.Millisecond
			for _, when := range []string{"at first", "after a restart"} {
				m := b.mirror()
				stop := b.start(m)
				eventually(t, "the alarm "+when, func() bool { return strings.Contains(m.Status().LastError, "/p/map.db: "+whyLoop) })
				stop()
				if lines, _ := os.ReadFile(runs); len(lines) != maxRounds+1 {
					t.Fatalf("%s, the command has run %d times", when, len(lines))
				}
			}
			b.opt.Trial = []string{"true"}
			b.write("map.db", "by hand")
			b.mustOnce()
			b.expectSeen(map[string]string{"map": "2", "map.db": "1"})
		})
	}
}

func TestRepeatedEditsBetweenCommandsAreUndone(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.opt.Trial = []string{"true"}
	m := b.mirror()
	for range 2 * maxRounds {
		must(t, m.Once(t.Context()))
		b.expect(map[string]string{"a": "1"})
		eventually(t, "an edit after the command", func() bool { // the clock of the file system lags
			b.write("a", "edited")
			return b.modTime("a").After(m.commands.ranAt.Add(m.commands.ranFor))
		})
	}
}

func TestSeriesOfRewritesBeginsAndEnds(t *testing.T) {
	t.Parallel()
	r, now := rewrites{}, time.Now()
	for _, want := range []int{0, 0, 1, 1} {
		now = now.Add(5 * time.Minute)
		r.add("a", now)
		if got := r.frequent(now); len(got) != want {
			t.Errorf("%v: %q", r, got)
		}
	}
	if got := r.frequent(now.Add(11 * time.Minute)); len(got)+len(r) > 0 {
		t.Errorf("%v: %q", r, got)
	}
}
