package mirrorset

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/internal/test/testkit"
)

// In these tests, backends are refused behind a stopped change.

var checkers = []hostKind{{template: true, check: true}, {check: true, service: true}}

// behindBadSite returns a deployment in which a change is stopped.
func behindBadSite(w *world) *deployment {
	d := &deployment{world: w}
	d.start("2s")
	w.write(map[string]string{"site": "bad"})
	d.pass(simSettle / 2)
	return d
}

// refuseStarting has the commands of a host fail for backends that start.
func (w *world) refuseStarting(h *simHost) (accept func()) {
	file := filepath.Join(h.top, "starting")
	w.must(os.WriteFile(file, nil, 0o600))
	return func() { w.must(os.Remove(file)) }
}

func TestG14_BackendThatPassesLaterReachesAllHosts(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, c := range map[string]struct {
		refuser, backends int
		meanwhile         func(*world)
	}{
		"crowd":       {0, 8, func(*world) {}},
		"second host": {1, 1, func(*world) {}},
		"restart":     {0, 1, func(w *world) { w.hosts[1].stop(); w.hosts[1].start() }},
		"repair":      {0, 1, func(w *world) { w.write(map[string]string{"site": "good"}) }},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				d := behindBadSite(w)
				w.register("wrong", "bad")
				d.pass(simSettle / 2)
				accept := w.refuseStarting(w.hosts[c.refuser])
				for i := range c.backends {
					w.register(fmt.Sprint("early", i), "starts")
				}
				d.pass(simSettle)
				c.meanwhile(w)
				d.pass(simSettle / 2)
				if strings.Contains(w.hosts[1].state(), "early") {
					w.t.Fatalf("the second host has a refused backend:\n%s", w)
				}
				accept()
				d.pass(2 * time.Minute)
				for i := range c.backends {
					d.wantEverywhere(fmt.Sprintf("early%d=starts", i))
				}
				w.wantBadOn(1)
			}, checkers...)
		})
	}
}

func TestG14_RefusalOfABackendOutlivesItsHostAndTheChangeBeforeIt(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := behindBadSite(w)
		for _, name := range []string{"wrong1", "wrong2", "wrong3"} {
			w.register(name, "bad")
			d.pass(simSettle / 2)
		}
		w.hosts[0].stop()
		w.write(map[string]string{"site": "better"})
		d.pass(simSettle)
		w.register("wrong1", "")
		d.pass(simSettle)
		w.hosts[1].stop()
		d.abandon("wrong2")
		w.hosts[1].start()
		d.pass(7 * time.Minute) // longer than anybody waits for a silent host
		w.wantBadOn(1)
		w.wantStatus(w.hosts[2], w.hosts[2].state(), "site=better")
	}, checkers...)
}

func TestG14_RestOfARefusedBatchGetsAnotherTry(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := behindBadSite(w)
		right, wrong := mirrortest.PutOp("right", "up"), mirrortest.PutOp("wrong", "bad")
		right.Expires, wrong.Expires = time.Now().Add(time.Hour), time.Now().Add(time.Hour)
		mirrortest.Write(w.t, w.store, right, wrong)
		d.pass(simSettle / 2)
		w.register("wrong", "")
		d.pass(simSettle)
		d.wantEverywhere("right=up")
		w.wantBadOn(1)
		w.wantLoaded("wrong=bad", 1)
	}, balancers[0], balancers[3])
}

func TestG14_NewBackendsPostponeNoRetry(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := behindBadSite(w)
		accept := w.refuseStarting(w.hosts[0])
		w.register("early", "starts")
		d.pass(simSettle / 2)
		for i := range 50 {
			w.register("restless", w.next("up"))
			d.pass(1900 * time.Millisecond) // less than a probe
			if i == 2 {
				accept()
			}
		}
		w.wantStatus(w.hosts[0], w.hosts[0].state(), "early=starts")
	}, hostKind{template: true, check: true, rollback: true, probe: true})
}

func TestG14_ServiceThatRecoversTakesAllItsBackends(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := behindBadSite(w)
		w.makeIll(w.hosts[2])
		for i := range 4 {
			w.register(fmt.Sprint("late", i), "up")
			d.pass(simSettle / 2)
		}
		w.must(os.Remove(filepath.Join(w.hosts[2].top, "ill")))
		d.pass(2 * simSettle)
		for i := range 4 {
			d.wantEverywhere(fmt.Sprintf("late%d=up", i))
		}
	}, hostKind{template: true, rollback: true})
}
