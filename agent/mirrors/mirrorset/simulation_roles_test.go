package mirrorset

import (
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/gates"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

// The tests here have values that only a part of a host runs: a template ignores them, or they are in another mirror.

// vouches reports whether the second host could rely on the first one for a version.
func (w *world) vouches(path string, v record.Version) bool {
	asker := w.hosts[1]
	a := w.hosts[0].running().Waves().AnswerChange(asker.key, &apiv1.ChangeQuestion{
		Waves: []string{"1", "all"}, Tests: state.TestsTemplate | state.TestsCommand, Template: asker.running().states()[0].Template,
		Change: []*apiv1.WaitingValue{{Path: path, Version: v.String(), Command: true}},
	})
	return a.GetKind() == apiv1.WaveAnswer_KIND_WELL && !a.GetPartial()
}

func TestG14_HostVouchesOnlyForValuesThatItHasRun(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		for _, h := range w.hosts {
			h.edit, h.hold = `{{ $ignored := keyOrDefault "/default" "" }}`, "10s"
		}
		w.bootAllButLast()
		ran := mirrortest.Write(w.t, w.store, mirrortest.PutOp("site", "better"))
		time.Sleep(simSettle)
		for _, op := range []crdtstore.Op{{Path: "/default", Value: []byte("1")}, {Path: "/default", Delete: true}} {
			ignored := mirrortest.Write(w.t, w.store, op)
			for _, when := range []string{"at once", "after a restart"} {
				time.Sleep(simSettle / 2)
				if w.vouches("/default", ignored) || !w.vouches("/app/site", ran) {
					w.t.Errorf("%s, with %+v: it must vouch only for the site", when, op)
				}
				w.restartAll()
			}
		}

		time.Sleep(simSettle)
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/default", Value: []byte("2")})
		time.Sleep(time.Second)
		w.write(map[string]string{"site": "best"})
		time.Sleep(18 * time.Second) // a value that alters no text costs no second hold
		w.wantRunOn(3, "best")
	}, hostKind{template: true, rollback: true}, hostKind{template: true, service: true})
}

func TestG14_NewHostTakesNoStoppedValueFromHostsThatIgnoreIt(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		const shows, ignores = `{{ key "/default" }}`, `{{ $ignored := key "/default" }}`
		for i, edit := range []string{shows, ignores, ignores, shows} {
			w.hosts[i].edit = edit
		}
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/default", Value: []byte("default=good")})
		w.bootAllButLast()
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/default", Value: []byte("default=bad")})
		time.Sleep(simSettle)
		w.boot(w.hosts[3])
		time.Sleep(simSettle)
		w.wantBadOn(1)
		w.wantStatus(w.hosts[3], w.hosts[0].state(), "stopped it")
	}, hostKind{template: true, rollback: true}, hostKind{template: true, check: true, service: true})
}

// The third host is the canary of its role. It is still probing, so nobody has announced a stop.
func TestG14_NewHostTakesNoValueThatTheCanaryIsTrying(t *testing.T) {
	const shows = `{{ key "/default" }}`
	testkit.Slow(t)
	t.Parallel()
	for name, others := range map[string]string{
		"others do not read it":   "",
		"others ignore it":        `{{ $ignored := key "/default" }}`,
		"another role can run it": `{{ len (key "/default") }}`,
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				for i, edit := range []string{others, others, shows, shows} {
					w.hosts[i].edit, w.hosts[i].hold = edit, "1s"
				}
				w.hosts[2].hold = "30s"
				mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/default", Value: []byte("default=good")})
				w.bootAllButLast()
				mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/default", Value: []byte("default=bad")})
				time.Sleep(15 * time.Second)
				w.boot(w.hosts[3])
				time.Sleep(simSettle)
				if saw := strings.Join(w.hosts[3].saw("ran"), "; "); strings.Contains(saw, "bad") || !strings.Contains(saw, "default=good") {
					w.t.Errorf("the new host ran %q, want only the last good value", saw)
				}
			}, hostKind{template: true, probe: true}, hostKind{template: true, probe: true, service: true})
		})
	}
}

func TestG14_RolloutOfOnePartReleasesTheRestOfAWrite(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		late := w.hosts[2]
		late.switchOff()
		for _, logo := range []string{"good", "bad"} {
			w.writeWith(map[string]string{"logo": logo}, crdtstore.Op{Path: "/keys/for", Value: []byte(logo)})
			time.Sleep(simSettle)
			if logo == "bad" && late.keys() == logo {
				w.t.Error("a refused write was split:", late)
			}
			w.rollOut()
			time.Sleep(simSettle / 2)
			w.endRollout(true)
			if late.stop == nil {
				late.start()
			}
			time.Sleep(simSettle)
			for _, h := range w.started() {
				if h.keys() != logo {
					w.t.Errorf("want the key %s: %s", logo, h)
				}
			}
		}
	}, hostKind{rollback: true, second: true}, hostKind{template: true, check: true, service: true, second: true})
}

func TestG14_RunningRolloutOfOnePartKeepsTheRestOfAWriteOnlyAfterARefusal(t *testing.T) {
	testkit.Slow(t)
	for logo, goesOn := range map[string]bool{"good": true, "bad": false} {
		t.Run(logo, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.bootAllButLast()
				late := w.hosts[2]
				late.switchOff()
				w.writeWith(map[string]string{"logo": logo}, crdtstore.Op{Path: "/keys/for", Value: []byte(logo)})
				time.Sleep(simSettle)
				w.rollOut()
				time.Sleep(simSettle / 2)
				late.start()
				time.Sleep(simSettle)
				if (late.keys() == logo) != goesOn {
					w.t.Errorf("after a %s logo, the late host should have the new key: %v; it has %s", logo, goesOn, late)
				}
			}, hostKind{rollback: true, second: true}, hostKind{template: true, check: true, service: true, second: true})
		})
	}
}

// The gate of a service can see a rollout before its mirror does.
func TestG14_RolloutExemptsOnlyItsOwnVersionFromTheWaves(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.boot(h)
		stopped := mirrortest.Write(w.t, w.store, mirrortest.PutOp("logo", "bad"))
		w.rollOut()
		store := h.running().o.Store
		rolled, err := state.RolledOutAt(store, map[string]state.Stored{"/app/logo": {Version: stopped}})
		w.must(err)
		for v, want := range map[record.Version]int{stopped: 1, rolled["/app/logo"].Version: 0} {
			awaited, err := gates.AwaitedOf(store, []mirror.Planned{{Path: "/app/logo", Version: v}}, true)
			if err != nil || len(awaited) != want {
				w.t.Errorf("of %s, %v wait: %v", v, awaited, err)
			}
		}
	}, hostKind{idle: true})
}
