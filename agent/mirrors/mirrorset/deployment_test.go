package mirrorset

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/agent/rollout"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/test/testkit"
)

// In these tests, backends come and go faster than a wave passes.

var balancers = []hostKind{
	{template: true, rollback: true, probe: true},
	{template: true, rollback: true, probe: true, service: true},
	{template: true},
	{rollback: true, probe: true, service: true},
}

// deployment replaces the backends of a world, one at a time.
type deployment struct {
	*world
	every    time.Duration
	deletes  bool // else the old backend only ceases to renew
	replaced int

	// After each refusal, the old files are probed for one hold. Extra is how many backends come meanwhile; so many more are deployed.
	refusals, extra int
}

const deployed = 6 // backends at any time

// start registers the first backends, and boots the hosts.
func (d *deployment) start(hold string) {
	d.byChance = true // which backends share a step
	d.backends.mu.Lock()
	d.backends.ttl = 15 * time.Second
	d.backends.mu.Unlock()
	if d.refusals > 0 {
		each, err := time.ParseDuration(hold)
		d.must(err)
		d.extra = int((time.Duration(d.refusals)*each + d.every - 1) / d.every)
	}
	for i := range deployed + d.extra {
		d.register(fmt.Sprint("web", i), "up")
	}
	for _, h := range d.hosts[:3] {
		h.hold = hold
		d.boot(h)
	}
	d.pass(simSettle / 2)
}

// pass lets some time pass, in which the backends renew.
func (d *deployment) pass(left time.Duration) {
	const between = 4 * time.Second
	for ; left > 0; left -= between {
		d.must(d.renew(d.t.Context()))
		time.Sleep(min(left, between))
	}
}

// abandon has a backend renew no more.
func (d *deployment) abandon(name string) {
	d.backends.mu.Lock()
	defer d.backends.mu.Unlock()
	delete(d.backends.values, name)
	delete(d.values, name)
}

// replace replaces n backends, and requires that no host ever lacks more than the newest few.
func (d *deployment) replace(n, mayLack int) {
	d.t.Helper()
	for range n {
		d.register(fmt.Sprint("web", d.replaced+deployed+d.extra), "up")
		if old := fmt.Sprint("web", d.replaced); d.deletes {
			d.register(old, "")
		} else {
			d.abandon(old)
		}
		d.replaced++
		d.pass(d.every)
		d.wantEverywhere(fmt.Sprintf("web%d=up", d.replaced+deployed+d.extra-1-mayLack))
	}
}

func (d *deployment) wantEverywhere(word string) {
	d.t.Helper()
	for _, h := range d.started() {
		if !slices.Contains(strings.Fields(h.state()), word) {
			d.t.Fatalf("after %d backends, %s lacks %s:\n%s", d.replaced, h.name, word, d.world)
		}
	}
}

func TestG14_DeploymentDrainsNoHost(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, deletes := range []bool{false, true} {
		t.Run(fmt.Sprint("deletes=", deletes), func(t *testing.T) {
			withHosts(t, func(w *world) {
				d := deployment{world: w, every: 8 * time.Second, deletes: deletes}
				d.start("10s")
				d.replace(4, 4)
				w.write(map[string]string{"site": "better"})
				d.replace(6, 4)
				d.wantEverywhere("site=better")
				d.pass(simSettle)
				w.wantCurrent(w.started()...)
			}, balancers...)
		})
	}
}

func TestG14_DeploymentPassesWhatIsStopped(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, fault := range map[string]func(*world){
		"site":    func(w *world) { w.write(map[string]string{"site": "bad"}) },
		"backend": func(w *world) { w.register("wrong", "bad") },
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				for _, h := range w.hosts {
					h.keeps = true // a list of renewed values that has made no choice raises an alarm
				}
				d := deployment{world: w, every: 14 * time.Second, deletes: name == "site", refusals: 2}
				d.start("10s")
				d.replace(2, 4)
				fault(w)
				d.replace(6+d.extra, 5+d.extra)
				d.replace(2, 3)
				w.wantBadOn(1)
				w.wantLoaded("bad", 2) // beside other backends, and alone
				for _, h := range w.hosts[1:3] {
					w.wantStatus(h, h.state(), "stopped it")
				}
				w.write(map[string]string{"site": "better"})
				w.register("wrong", "right")
				d.replace(5, 4)
				d.wantEverywhere("site=better")
				d.wantEverywhere("wrong=right")
				for _, h := range w.started() {
					if alarms := h.running().o.Alarms.List(); len(alarms) > 0 {
						w.t.Errorf("after the repair, %s has %v", h.name, alarms)
					}
				}
			}, balancers[0], balancers[1], balancers[3])
		})
	}
}

func TestG14_BackendThatACheckRefusesHoldsUpNoCrowd(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.byChance = true // which backends share a step
		w.bootAllButLast()
		for i := range 60 {
			w.register(fmt.Sprint("web", i), "up")
			if i == 40 {
				w.register("wrong", "bad")
			}
		}
		time.Sleep(100 * time.Second) // one by one, the probes alone would take 120
		delete(w.values, "wrong")
		w.wantCurrent(w.started()...)
		w.wantBadOn(1)
	}, hostKind{template: true, check: true, rollback: true, probe: true})
}

func TestG14_DeploymentPassesAValueThatNeverRests(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, every: 8 * time.Second}
		d.start("10s")
		for range 10 {
			w.write(map[string]string{"logo": w.next("")})
			d.replace(1, 4)
		}
		d.pass(simSettle)
		w.wantCurrent(w.started()...)
	}, balancers[0], balancers[3])
}

func TestG14_DeploymentPassesHostsWithDifferentTemplates(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		for _, h := range w.hosts {
			h.edit = "{{/* " + h.name + " */}}"
		}
		d := deployment{world: w, every: 10 * time.Second}
		d.start("10s")
		d.replace(10, 5)
	}, balancers[0])
}

func TestG14_DeploymentPassesALongProbe(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, every: 25 * time.Second, deletes: true}
		d.start("30s")
		d.replace(6, 3)
	}, balancers[0])
}

func TestG14_BackendThatGoesDuringAProbeCostsNoVerdict(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for _, site := range []string{"bad", "better"} {
		for _, deletes := range []bool{false, true} {
			t.Run(fmt.Sprint(site, ",deletes=", deletes), func(t *testing.T) {
				withHosts(t, func(w *world) {
					d := deployment{world: w}
					d.start("10s")
					if !deletes {
						d.abandon("web0")
					}
					d.pass(6 * time.Second)
					w.write(map[string]string{"site": site})
					d.pass(5 * time.Second)
					if deletes {
						w.register("web0", "")
					}
					d.pass(15 * time.Second)
					if site == "better" {
						d.wantEverywhere("site=better")
					}
					d.pass(simSettle)
					w.wantLoaded("bad", 1)
				}, balancers[0], balancers[3])
			})
		}
	}
}

func TestG14_BackendsPassWhenTheHistoryHasDroppedAGoodValue(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute))) // the last version of each half minute stays
		good := mirrortest.Write(w.t, w.store, mirrortest.PutOp("site", "better"))
		time.Sleep(simSettle / 4)
		for range 30 {
			w.write(map[string]string{"site": w.next("bad")})
		}
		time.Sleep(simSettle / 2)
		w.store.Keep(nil, nil) // as if the writes had come before any host could ask the store to keep the good one
		time.Sleep(simSettle / 2)
		snap, err := w.store.Snapshot()
		w.must(err)
		defer snap.Close()
		if _, err := snap.Version("/app/site", good); err == nil {
			w.t.Fatal("the history still has the good site")
		}
		w.register("backend1", "good")
		time.Sleep(simSettle / 2)
		w.restartAll()
		w.register("backend2", "good")
		time.Sleep(simSettle / 2)
		for _, h := range w.started() {
			w.wantStatus(h, "backend1=good backend2=good crt=0 key=0 logo=0 site=better", "")
		}
		w.wantBadOn(1)
	}, hostKind{template: true, check: true}, hostKind{template: true, rollback: true, service: true})
}

func TestG13_RolloutGetsItsVerdictDuringADeployment(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, every: 8 * time.Second, refusals: 4}
		d.start("10s")
		for _, logo := range []string{"new", "bad"} {
			d.replace(2, 4) // the rollout meets hosts that are probing
			w.beginRollout(logo)
			d.replace(6+d.extra, 5+d.extra)
			snap, err := w.store.Snapshot()
			w.must(err)
			staged := progress.PathVersion{Path: rollout.FilePath("/app", "logo")}
			staged.Version, _, err = snap.Shown(staged.Path)
			snap.Close()
			w.must(err)
			for _, h := range w.started() {
				p, _ := h.follow(w.t.Context(), h.key, []progress.PathVersion{staged}, progress.StageTriggered)
				if good := logo != "bad"; (p.Of[0].Stage == progress.StageTriggered) != good || (p.Fault.IsZero()) != good {
					w.t.Errorf("logo %s: %+v on %s", logo, p, h)
				}
			}
			w.endRollout(logo != "bad")
		}
		w.wantLoaded("bad", 2) // beside new backends, and alone
		d.pass(simSettle)
		w.wantCurrent(w.started()...)
	}, balancers[0], balancers[3])
}

func TestConfirmationOutlastsTheBackendsThatComeDuringAProbe(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, every: 2 * time.Second}
		d.start("10s")
		w.write(map[string]string{"site": "bad"})
		d.pass(simSettle)
		w.register("extra", "up")
		d.pass(4 * time.Second)
		first := w.hosts[0]
		_, err := first.running().current().list[0].Do(w.t.Context(), &apiv1.MirrorCommand{Confirm: true})
		w.must(err)
		d.replace(1, 1)
		d.pass(simSettle / 2)
		if !strings.Contains(first.state(), "site=bad") {
			w.t.Error(first)
		}
	}, balancers[0])
}

func TestG14_BackendThatRestartsRetriesNoRefusedChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w}
		d.start("10s")
		w.write(map[string]string{"site": "bad"})
		d.pass(simSettle / 2)
		for i := range deployed {
			w.register(fmt.Sprint("web", i), "")
			d.pass(5 * time.Second)
			w.register(fmt.Sprint("web", i), "up")
		}
		d.pass(simSettle)
		w.wantLoaded("bad", 1)
	}, balancers[0], balancers[3])
}

func TestG14_DeploymentRetriesNoRefusedEdit(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, every: 8 * time.Second, refusals: 1}
		d.start("10s")
		d.replace(2, 4)
		h := w.hosts[1]
		w.must(os.WriteFile(filepath.Join(h.top, "template"), []byte(`{{range ls "/app"}}{{.Value}} {{end}}bad`), 0o600))
		d.replace(8+d.extra, 6+d.extra) // a backend that shares the step of the edit gets a probe of its own, and later ones wait for it
		d.replace(4, 5)
		if ran := h.saw("ran"); strings.Count(fmt.Sprint(ran), "bad") != 1 {
			w.t.Errorf("it saw %q", ran)
		}
	}, balancers[0])
}

func TestG14_ExpiryCutsNoHoldShort(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w}
		d.start("30s")
		d.abandon("web0")
		w.write(map[string]string{"site": "better"})
		d.pass(28 * time.Second)
		w.wantRunOn(1, "better")
		d.pass(8 * time.Second)
		w.wantRunOn(3, "better")
	}, hostKind{template: true, check: true, rollback: true}, hostKind{template: true, rollback: true, service: true})
}

func TestConfirmationForcesNoLaterValueOfANewList(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		first := w.hosts[0]
		first.edit = `{{ if key "/app/site" | eq "site=bad" }}{{ range ls "/keys" }}{{ .Value }} {{ end }}{{ end }}`
		d := deployment{world: w}
		d.start("10s")
		w.write(map[string]string{"site": "bad"})
		d.pass(simSettle)
		w.register("extra", "up")
		d.pass(4 * time.Second)
		_, err := first.running().current().list[0].Do(w.t.Context(), &apiv1.MirrorCommand{Confirm: true})
		w.must(err)
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/keys/later", Value: []byte("unconfirmed"), Expires: time.Now().Add(time.Hour)})
		d.pass(simSettle)
		if strings.Contains(first.state(), "unconfirmed") {
			w.t.Error(first)
		}
	}, balancers[0])
}

func TestValueThatWasNeverRenewedOutlastsNoLongProbe(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		grant := mirrortest.PutOp("grant", "open")
		grant.Expires = time.Now().Add(simSettle)
		mirrortest.Write(w.t, w.store, grant)
		d := deployment{world: w}
		d.start("5m")
		d.wantEverywhere("grant=open")
		w.write(map[string]string{"site": "better"})
		d.pass(simSettle)
		if first := w.hosts[0]; strings.Contains(first.state(), "grant") {
			w.t.Error(first)
		}
	}, balancers[0])
}

func TestG14_RefusedRolloutGivesNoTurnToAStoppedChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.byChance = true // how often the rollout is retried
		w.stopBadSite()
		second := w.hosts[1]
		w.makeIll(second)
		w.beginRollout("new")
		time.Sleep(simSettle / 4)
		w.register("backend", "up")
		time.Sleep(2 * simSettle)
		if saw := fmt.Sprint(second.saw("checked")); strings.Contains(saw, "bad") || !strings.Contains(saw, "logo=new") {
			w.t.Error("the second host checked", saw)
		}
	}, hostKind{check: true}, hostKind{template: true, check: true})
}

// Here a deleted backend reaches its expiry before the delete has had its turn.
func TestG14_DeploymentLeavesAStoppedChangeHeld(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w, deletes: true}
		d.start("10s")
		w.write(map[string]string{"site": "bad"})
		d.pass(simSettle)
		for range 5 {
			d.replace(1, 5)
			for range 11 {
				d.pass(900 * time.Millisecond)
				for _, h := range w.hosts[1:3] {
					w.wantStatus(h, h.state(), "stopped it")
				}
			}
		}
	}, balancers[0], balancers[1])
}

func TestG14_BackendsWaitOnlyBrieflyForADeadHost(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	for name, passes := range map[string]bool{"backend": true, "site": false} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				d := deployment{world: w}
				d.start("10s")
				if passes {
					w.register(name, "new")
				} else {
					w.write(map[string]string{name: "new"})
				}
				d.pass(3 * time.Second)
				w.hosts[0].switchOff()
				d.pass(50 * time.Second)
				for _, h := range w.hosts[1:3] {
					if strings.Contains(h.state(), name+"=new") != passes {
						w.t.Error(h)
					}
				}
			}, balancers[0], balancers[1])
		})
	}
}

func TestBackendsLeaveAServiceThatIsDown(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w}
		d.start("10s")
		first := w.hosts[0]
		w.makeIll(first)
		w.register("web0", "")
		d.abandon("web1")
		d.pass(simSettle / 2)
		if strings.Contains(first.state(), "web0") || strings.Contains(first.state(), "web1") {
			w.t.Error(first)
		}
	}, balancers[0], balancers[1])
}

func TestG14_WriteAfterARollbackExcusesNoBadChange(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		d := deployment{world: w}
		d.start("30s")
		w.write(map[string]string{"site": "bad"})
		d.pass(36 * time.Second) // the old files are being probed
		w.register("extra", "up")
		d.pass(2 * simSettle)
		w.wantBadOn(1)
		w.wantLoaded("bad", 1)
	}, balancers[3])
}
