package lives

import (
	"context"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"syncagent/cmd/syncagent/internal/cli"
)

func TestG13_ContinueDropsNoProbeUnlessToldTo(t *testing.T) {
	withMixedFleet(t, alike("web", 2, webConf), "web", func(f *mixedFleet) {
		interrupted := func(args ...string) {
			ctx, interrupt := context.WithTimeout(f.t.Context(), 3*time.Second)
			defer interrupt()
			if r := f.depot.tryUntil(ctx, args...); r.code != cli.ExitInterrupted {
				f.t.Fatal(r)
			}
		}
		refused := func() {
			time.Sleep(time.Second)
			r := f.members["web2"].try("rollout", "continue", "/config")
			if r.code != cli.ExitUsage || !strings.Contains(r.stderr, "--no-probe") || f.lacksWrite("web2") == "" {
				f.t.Fatal(r)
			}
		}
		interrupted(append(rollOut(f.release("", ""), ""), "--probe", "false")...)
		refused()
		interrupted("rollout", "continue", "/config", "--no-probe")
		interrupted("rollout", "continue", "/config", "--probe", "false")
		refused()
		f.depot.run("rollout", "continue", "/config", "--no-probe")
	})
}

func TestG13_OfTwoRolloutsThatBeginTogetherOneRuns(t *testing.T) {
	for _, c := range []struct{ name, host, prefix, file string }{
		{"two hosts", "web2", "/config", "web/second"},
		{"one host", "web1", "/config", "web/second"},
		{"one file", "web2", "/config", "web/first"},
		{"two prefixes", "web2", "/config/web", "first"},
	} {
		t.Run(c.name, func(t *testing.T) {
			withMixedFleet(t, alike("web", 2, webConf), "web", func(f *mixedFleet) {
				var checked sync.WaitGroup // both have found no other rollout
				checked.Add(2)
				start := func(h *host, prefix, file, text string) <-chan result {
					together := sync.OnceFunc(func() { checked.Done(); checked.Wait() })
					way := transport(func(r *http.Request) (*http.Response, error) {
						if callOf(r) == "KV.Batch" {
							together()
						}
						return h.RoundTrip(r)
					})
					must(f.t, os.MkdirAll(filepath.Dir(filepath.Join(f.dir, text, file)), 0o755))
					f.publicFile(filepath.Join(text, file), text)
					return h.begin(way, "rollout", "start", prefix, "--from", filepath.Join(f.dir, text), "--hold", "1s", "--step-timeout", "30s")
				}
				one, two := start(f.members["web1"], "/config", "web/first", "one"), start(f.members[c.host], c.prefix, c.file, "two")
				winner, loser, path, text := <-one, <-two, "/config/web/first", "one"
				if winner.code != cli.ExitOK {
					winner, loser, path, text = loser, winner, c.prefix+"/"+c.file, "two"
				}
				if winner.code != cli.ExitOK || loser.code == cli.ExitOK || stepsOf(loser) != "" || !strings.Contains(loser.stderr, "begun by") {
					f.t.Fatalf("%v\n%v", winner, loser)
				}
				if r := f.depot.try("get", path); r.stdout != text {
					f.t.Errorf("want %q: %v", text, r)
				}
			})
		})
	}
}

func TestWaitOutlastsARolloutBesideIt(t *testing.T) {
	withMixedFleet(t, alike("web", 3, keeper{part: "web", more: "probe: 'true', "}), "web", func(f *mixedFleet) {
		f.depot.run("put", "/config/web/conf", "good pending\n")
		wait := f.members["web2"].begin(f.members["web2"], "put", "/config/web/motd", "new", "--wait", "all")
		time.Sleep(2 * time.Second)
		f.depot.run("rollout", "start", "/config/web/conf", "--from", f.publicFile("conf", "good rolled\n"), "--steps", "all", "--hold", "3m")
		if r := <-wait; r.code != cli.ExitOK {
			f.t.Error(r)
		}
	})
}

func TestWaitDoesNotSayThatHostsHaveAppliedAnOverwrittenValue(t *testing.T) {
	withMixedFleet(t, alike("web", 3, webConf), "web", func(f *mixedFleet) {
		put := func(text string) <-chan result {
			return f.depot.begin(f.depot, "put", "/config/web/conf", text, "--wait", "all", "--for", "triggered", "--timeout", "1m")
		}
		first := put("good 7\n")
		time.Sleep(2 * time.Second)
		if r := <-put("good 8\n"); !strings.Contains(r.stderr, "3 hosts have applied") {
			f.t.Error(r)
		}
		if r := <-first; r.code != cli.ExitOK || strings.Contains(r.stderr, "applied") || !strings.Contains(r.stderr, "a later write") {
			f.t.Error(r)
		}
	})
}

func TestHostThatIsOffCostsNoWaiting(t *testing.T) {
	withMixedFleet(t, alike("web", 3, webConf), "web", func(f *mixedFleet) {
		took := func() (times []time.Duration) { // the clock is virtual
			for _, args := range [][]string{rollOut(f.release("", ""), "all"), rollOut(f.release("web", ""), "1,all"), {"hosts", "/config"}} {
				began := time.Now()
				f.depot.try(args...)
				times = append(times, time.Since(began))
			}
			return times
		}
		withAll := took()
		f.members["web3"].stop()
		time.Sleep(10 * time.Second)
		for i, without := range took() {
			if without > withAll[i]+time.Second {
				f.t.Errorf("command %d takes %s instead of %s", i, without, withAll[i])
			}
		}
	})
}
