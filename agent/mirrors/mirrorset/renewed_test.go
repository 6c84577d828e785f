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
	"syncagent/agent/mirrors/internal/state"
	"syncagent/crdtstore"
	"syncagent/internal/holdup"
	"syncagent/internal/progress"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

// The hosts of these tests renew nothing by themselves, so each test decides who sees which version first.

func (w *world) renewNow() {
	w.must(w.renew(w.t.Context()))
	time.Sleep(time.Second)
}

// renewFor renews the backends every second.
func (w *world) renewFor(d time.Duration) {
	for range d / time.Second {
		w.renewNow()
	}
}

// registerWhileOthersAreOff has each host see another first version of a backend.
func (w *world) registerWhileOthersAreOff(address string) {
	w.bootAllButLast()
	later := w.hosts[1:3]
	for _, h := range later {
		h.switchOff()
	}
	w.register("backend", address)
	for _, h := range later {
		w.renewFor(3 * time.Second)
		h.start()
	}
	w.renewFor(simSettle / 2)
}

func TestG14_HostsThatSawOtherFirstVersionsTakeAGoodValue(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.registerWhileOthersAreOff("good")
		w.wantCurrent(w.started()...)
		v := mirrortest.Write(w.t, w.store, crdtstore.Op{Path: "/app/backend", Value: []byte("backend=good"), Expires: time.Now().Add(time.Hour)})
		for _, h := range w.started() {
			p, _ := h.follow(w.t.Context(), h.key, []progress.PathVersion{{Path: "/app/backend", Version: v}}, progress.StageTriggered)
			if p.Of[0].Stage != progress.StageTriggered || len(h.saw("ran")) != 2 {
				w.t.Errorf("a renewal has reached stage %d on %s, whose command saw %q", p.Of[0].Stage, h.name, h.saw("ran"))
			}
		}
	}, hostKind{rollback: true}, hostKind{template: true, service: true})
}

func TestG14_HostsThatSawOtherFirstVersionsHoldABadValueUntilItIsConfirmed(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.registerWhileOthersAreOff("bad")
		w.wantBadOn(1)
		status, _ := w.hosts[1].running().Status()
		_, err := w.hosts[1].running().Confirm(w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: status[0].GetName(), AllHosts: true}, func(string) bool { return true })
		w.must(err)
		w.renewFor(3 * time.Second)
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true, service: true}, hostKind{template: true, check: true})
}

func TestReturnToTheBytesOfTheFilesRunsNoCommand(t *testing.T) {
	testkit.Slow(t)
	for name, renewedFor := range map[string]time.Duration{"known from the history": 0, "known from the table": simSettle} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.register("backend", "good")
				w.bootAllButLast()
				w.renewFor(renewedFor)
				w.register("backend", "bad")
				time.Sleep(simSettle / 4)
				w.restartAll()
				before := w.timesRun()
				w.register("backend", "good")
				time.Sleep(simSettle / 4)
				w.wantCurrent(w.started()...)
				if after := w.timesRun(); after != before {
					w.t.Errorf("commands ran %d times, and %d times before", after, before)
				}
			}, hostKind{rollback: true}, hostKind{rollback: true, service: true})
		})
	}
}

func (w *world) timesRun() (n int) {
	for _, h := range w.started() {
		n += len(h.saw("ran"))
	}
	return n
}

func TestG14_DeleteOfABackendWaitsWithTheRestOfItsWrite(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		lease := mirrortest.PutOp("leased", "good")
		lease.Expires = time.Now().Add(24 * time.Hour)
		mirrortest.Write(w.t, w.store, lease)
		w.stopBadSite()
		mirrortest.Write(w.t, w.store, crdtstore.Op{Path: lease.Path, Delete: true}, mirrortest.PutOp("logo", "new"))
		w.register("other", "good")
		time.Sleep(simSettle / 2)
		w.restartAll()
		time.Sleep(simSettle / 2)
		for _, h := range w.started() {
			w.wantStatus(h, "crt=0 key=0 leased=good logo=0 other=good site=good", "")
		}
	}, hostKind{rollback: true}, hostKind{template: true, rollback: true, service: true})
}

// A template that lets the value expire on time has to record each renewal, for a restart.
func TestRenewalWritesNothingThatBelongsToATemplate(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		h.keeps = true
		w.register("backend", "good")
		w.boot(h)
		w.renewFor(simSettle / 2) // until the keeper has recorded that the template runs
		sizes := func() (sum int64) {
			w.must(filepath.Walk(h.top, func(_ string, info os.FileInfo, err error) error {
				if err == nil {
					sum += info.Size() + info.ModTime().UnixNano()
				}
				return err
			}))
			return sum
		}
		before := sizes()
		w.renewFor(simSettle / 4)
		if sizes() != before {
			w.t.Error("a file of the host has changed")
		}
	}, hostKind{template: true, rollback: true})
}

func TestG14_BadBackendBehindAStoppedChangeReachesOneHostOnce(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.stopBadSite()
		for name, address := range map[string]string{"backend1": "good", "backend2": "bad"} {
			w.register(name, address)
			time.Sleep(simSettle / 2)
		}
		w.restartAll()
		w.register("backend3", "good")
		time.Sleep(simSettle / 2)
		for _, h := range w.started() {
			w.wantStatus(h, "backend1=good backend3=good crt=0 key=0 logo=0 site=good", "")
		}
		w.wantBadOn(1)
		if ran := w.hosts[0].saw("ran"); len(ran) != 7 { // the fill, two good backends, and two bad states with their rollbacks
			w.t.Errorf("the first host saw %q", ran)
		}
	}, hostKind{rollback: true}, hostKind{template: true, rollback: true, service: true})
}

func TestG14_BadBackendStaysStoppedWhenTheChangeBeforeItIsRepaired(t *testing.T) {
	testkit.Slow(t)
	for _, repair := range []string{"good", "better"} { // the first gives the text that the hosts have
		t.Run(repair, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.stopBadSite()
				w.register("backend", "bad")
				time.Sleep(simSettle / 2)
				w.wantAlarm(w.hosts[0], "/app/backend")
				w.settle(map[string]string{"site": repair})
				w.wantAlarm(w.hosts[0], "/app/backend")
				for _, h := range w.started() {
					w.wantStatus(h, "crt=0 key=0 logo=0 site="+repair, "")
				}
				w.wantBadOn(1)
				w.wantLoaded("backend=bad", 1)
				status, _ := w.hosts[0].running().Status()
				named := strings.Contains(fmt.Sprint(status[0].GetNotes()), "in the refused change, first /app/backend")
				if named != w.hosts[0].rollback { // a check is repeated anyway
					w.t.Errorf("the first host has the notes %q", status[0].GetNotes())
				}
				w.register("backend", "bad2")
				time.Sleep(simSettle / 2)
				w.wantBadOn(1)
			}, hostKind{rollback: true}, hostKind{template: true, rollback: true, service: true}, hostKind{template: true, check: true})
		})
	}
}

// wantAlarm requires that an alarm of a host has a text, also as other hosts get it.
func (w *world) wantAlarm(h *simHost, text string) {
	w.t.Helper()
	alarms := fmt.Sprint(h.running().o.Alarms.Messages())
	status, _ := h.running().Status()
	public := !h.template || strings.Contains(status[0].GetPublicError(), text)
	if !strings.Contains(alarms, text) || !public {
		w.t.Errorf("%s has the alarms %s, and tells others %q", h.name, alarms, status[0].GetPublicError())
	}
}

// wantLoaded requires that the first host has loaded a word at most so many times.
func (w *world) wantLoaded(word string, most int) {
	w.t.Helper()
	if ran := w.hosts[0].saw("ran"); strings.Count(fmt.Sprint(ran), word) > most {
		w.t.Errorf("the first host saw %q", ran)
	}
}

func TestG14_BackendsThatComeTogetherAreToldApart(t *testing.T) {
	testkit.Slow(t)
	for name, c := range map[string]struct {
		site      string
		addresses []string
		want      string
	}{
		"behind a typo": {"bad", []string{"good", "bad", "good"}, "backend0=good backend2=good"},
		"bad first":     {"", []string{"bad", "good"}, "backend1=good"},
		"good first":    {"", []string{"good", "bad", "good"}, "backend0=good backend2=good"},
	} {
		t.Run(name, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.bootAllButLast()
				if c.site != "" {
					w.settle(map[string]string{"site": c.site})
				}
				for n, address := range c.addresses {
					w.register(fmt.Sprint("backend", n), address)
				}
				time.Sleep(2 * simSettle)
				for _, h := range w.started() {
					w.wantStatus(h, c.want+" crt=0 key=0 logo=0 site=good", "")
				}
				w.wantBadOn(1)
				w.wantLoaded("=bad", 3)
			}, hostKind{probe: true}, hostKind{template: true, check: true, service: true})
		})
	}
}

func TestG14_BackendsPassARefusedEditOfTheTemplate(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.register("backend1", "good")
		w.bootAllButLast()
		edit := func(text string) {
			h.edit = text
			h.configure()
			time.Sleep(simSettle / 2)
		}
		edit("edit=bad")
		w.register("backend2", "good")
		time.Sleep(simSettle / 2)
		w.restartAll()
		w.register("backend1", "")
		time.Sleep(simSettle / 2)
		w.wantCurrent(w.started()...)
		w.wantLoaded("edit=bad", 1)
		edit("edit=good")
		w.wantStatus(h, "backend2=good crt=0 edit=good key=0 logo=0 site=good", "")
	}, hostKind{template: true, rollback: true}, hostKind{template: true, check: true, service: true})
}

// An agent has no record of renewals after an upgrade, either.
func TestBackendStaysBehindAStoppedChangeWhenTheRenewalsAreLost(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.stopBadSite()
		w.backends.ttl = noisyTTL
		w.register("backend1", "good")
		w.renewFor(2 * noisyTTL)
		before := w.timesRun()
		for _, h := range w.started() {
			h.stop()
			w.must(os.Remove(filepath.Join(h.top, "data", "renewals.jsonl")))
			h.start()
		}
		w.renewFor(noisyTTL)
		if after := w.timesRun(); after != before {
			w.t.Errorf("commands ran %d times, and %d times before: %s", after, before, w.hosts[0])
		}
	}, hostKind{template: true, rollback: true}, hostKind{template: true, rollback: true, service: true})
}

func TestBackendsPassAnEditThatCannotBeParsed(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.register("backend1", "good")
		w.bootAllButLast()
		h.edit = "{{ range }"
		h.configure()
		time.Sleep(simSettle / 4)
		stageOf := func(op crdtstore.Op) (progress.Stage, string) {
			placed := []progress.PathVersion{{Path: op.Path, Version: mirrortest.Write(w.t, w.store, op)}}
			time.Sleep(simSettle)
			p, _ := h.follow(w.t.Context(), h.key, placed, progress.StageTriggered)
			return p.Of[0].Stage, p.Fault.String()
		}
		lease := mirrortest.PutOp("backend2", "good")
		lease.Expires, w.values["backend2"], w.values["logo"] = time.Now().Add(24*time.Hour), "good", "new"
		if stage, fault := stageOf(lease); stage != progress.StageTriggered {
			w.t.Errorf("the backend has reached stage %d: %s", stage, fault)
		}
		if stage, fault := stageOf(mirrortest.PutOp("logo", "new")); stage >= progress.StageMirrored || fault == "" {
			w.t.Errorf("a value without a TTL has reached stage %d: %q", stage, fault)
		}
		w.restartAll()
		w.register("backend1", "")
		time.Sleep(simSettle)
		w.wantStatus(h, "backend2=good crt=0 key=0 logo=0 site=good", "unexpected")
		w.wantCurrent(w.started()[1:]...)
		h.edit = "edit=good"
		h.configure()
		time.Sleep(simSettle)
		w.wantStatus(h, "backend2=good crt=0 edit=good key=0 logo=new site=good", "")
	}, hostKind{template: true}, hostKind{template: true, rollback: true}, hostKind{template: true, check: true, service: true})
}

// The other host is asked about more paths than fit into a question, and has refused one that is neither the newest nor the oldest.
func TestG14_RefusalOfAnyPathOfALargeChangeCounts(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[0].only = "site"
		w.bootAllButLast()
		var first, last []crdtstore.Op
		for n := range state.MaxPaths {
			first, last = append(first, mirrortest.PutOp(fmt.Sprint("a", n), "1")), append(last, mirrortest.PutOp(fmt.Sprint("z", n), "1"))
		}
		mirrortest.Write(w.t, w.store, slices.Concat(first, []crdtstore.Op{mirrortest.PutOp("site", "bad")}, last)...)
		time.Sleep(simSettle / 2)
		w.wantBadOn(1)
	}, hostKind{rollback: true})
}

func TestG14_BackendAndChangeThatComeTogetherAreToldApart(t *testing.T) {
	testkit.Slow(t)
	for _, c := range []struct{ site, backend, want string }{
		{"bad", "good", "backend=good crt=0 key=0 logo=0 site=good"},
		{"better", "bad", "crt=0 key=0 logo=0 site=better"},
	} {
		t.Run("site="+c.site, func(t *testing.T) {
			withHosts(t, func(w *world) {
				w.bootAllButLast()
				w.register("backend", c.backend)
				w.settle(map[string]string{"site": c.site})
				for _, h := range w.started() {
					w.wantStatus(h, c.want, "")
				}
				w.wantBadOn(1)
				if ran := fmt.Sprint(w.hosts[0].saw("ran")); strings.Count(ran, "site=bad") > 1 {
					w.t.Errorf("the first host saw %s", ran)
				}
			}, hostKind{rollback: true}, hostKind{template: true, check: true}, hostKind{template: true, rollback: true, service: true})
		})
	}
}

// A value also gets a new version without a new text when it returns to a host that was cut off.
func TestG14_NewVersionOfARefusedTextStaysStopped(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.stopBadSite()
		w.settle(map[string]string{"site": "bad"})
		w.restartAll()
		time.Sleep(simSettle)
		w.wantBadOn(1)
	}, hostKind{template: true, check: true}, hostKind{template: true, rollback: true, service: true})
}

func TestG14_StoppedWriteIsHeldByAllMirrors(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.hosts[2].hostKind = hostKind{idle: true, second: true} // only the first host can tell it about the site
		w.bootAllButLast()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.restartAll()
		time.Sleep(simSettle)
		w.wantWritesWhole()
		w.settle(map[string]string{"site": "better"})
		for _, h := range w.started() {
			if h.keys() == "" || h.state() != w.state() {
				w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
			}
		}
	}, hostKind{check: true, second: true}, hostKind{template: true, probe: true, service: true, second: true})
}

func TestG14_SecondTypoDoesNotReleaseTheRestOfAWrite(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.settle(map[string]string{"site": "bad-again"})
		w.wantNoKeys("after the second typo")
		w.restartAll()
		time.Sleep(simSettle)
		w.wantNoKeys("after a restart")
		w.settle(map[string]string{"site": "better"})
		for _, h := range w.started() {
			if h.keys() == "" || h.state() != w.state() {
				w.t.Errorf("after the repair %s, and the key %q", h, h.keys())
			}
		}
	}, hostKind{check: true, second: true}, hostKind{template: true, probe: true, service: true, second: true})
}

// wantNoKeys requires that only the first host has anything in its second mirror.
func (w *world) wantNoKeys(when string) {
	w.t.Helper()
	for _, h := range w.started()[1:] {
		if h.keys() != "" {
			w.t.Errorf("%s, %s has the key %q", when, h, h.keys())
		}
	}
}

// Only the first host can tell a host whose service has never seen the site.
func TestG14_ServiceThatIsDownBeforeATypoReleasesNoPartOfAWrite(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.hosts[1].stopService()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.settle(map[string]string{"extra": "1"})
		w.wantNoKeys("after another write")
		w.settle(map[string]string{"site": "bad-again"})
		w.wantNoKeys("after the second typo")
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.wantNoKeys("after a third typo, with another key")
		w.settle(map[string]string{"site": "better"})
		if w.hosts[1].keys() == "" {
			w.t.Error("the repair has not released the key:", w.hosts[1])
		}
	}, hostKind{check: true, service: true, second: true})
}

// The first host has failed before the write, so only the waiting host itself knows that the write is stopped.
func TestG14_ServiceThatGoesDownKeepsTheRestOfAWriteHeld(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[1]
		w.stopBadSite()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		h.stopService()
		w.settle(map[string]string{"site": "bad-again"})
		time.Sleep(claimsLast)
		w.wantNoKeys("while the service is down")
		h.stop()
		h.serviceOff = true
		h.start()
		time.Sleep(simSettle / 2)
		w.wantNoKeys("after a restart of the agent")
		w.wantStatus(h, h.state(), stoppedByAbsent.String())
		h.stop()
		h.serviceOff = false
		h.start()
		time.Sleep(simSettle / 2)
		w.wantNoKeys("when the service is back")
		w.settle(map[string]string{"site": "better"})
		if h.keys() == "" {
			w.t.Error("the repair has not released the key:", h)
		}
	}, hostKind{check: true, service: true, second: true})
}

// The service has seen a second typo, but ends before its gate learns that this is no repair.
func TestG14_ServiceThatEndsDuringTheNextWaitKeepsTheRestOfAWriteHeld(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[1]
		w.stopBadSite()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		typo := mirrortest.Write(w.t, w.store, mirrortest.PutOp("site", "bad-again"))
		waits := func(p mirror.Planned) bool { return p.Version == typo }
		w.until(func() bool { return slices.ContainsFunc(h.running().services.listed()[0].FullState().Waiting, waits) })
		h.stopService()
		time.Sleep(claimsLast + simSettle/2)
		w.wantNoKeys("while the service is down")
		w.wantStatus(h, h.state(), stoppedByAbsent.String())
	}, hostKind{check: true, service: true, second: true})
}

func TestG14_RestartDuringAFailingProbeLoadsTheChangeOnce(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		w.boot(h)
		time.Sleep(simSettle / 4)
		w.write(map[string]string{"site": "bad"})
		w.until(func() bool { return strings.Contains(fmt.Sprint(h.saw("probed")), "bad") })
		h.stop()
		h.start()
		time.Sleep(simSettle / 2)
		if states := slices.Compact(h.saw("ran")); len(states) != 3 {
			w.t.Errorf("the service was given %q", states)
		}
	}, hostKind{probe: true}, hostKind{template: true, probe: true, rollback: true})
}

// The second mirror of a waiting host learns of the repair only at its next look.
func TestWaitForARepairDoesNotFailBecauseOfAnotherMirror(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		w.hosts[1].stopService()
		w.spanningChangeOf("bad")
		time.Sleep(simSettle)
		w.restartAll()
		time.Sleep(simSettle)
		w.values["site"] = "better"
		repair := []progress.PathVersion{{Path: "/app/site", Version: mirrortest.Write(w.t, w.store, mirrortest.PutOp("site", "better"))}}
		for range simSettle / time.Second {
			time.Sleep(time.Second)
			for _, h := range w.started() {
				p, _ := h.follow(w.t.Context(), h.key, repair, progress.StageTriggered)
				if !p.Fault.IsZero() {
					w.t.Fatalf("%s: %s", h.name, p.Fault)
				}
			}
		}
		w.wantCurrent(w.started()...)
	}, hostKind{check: true, service: true, second: true})
}

// claimsLast is how long the claim of a silent gate keeps other mirrors waiting, and stoppedByAbsent is their reason after that.
const claimsLast = time.Minute

var stoppedByAbsent = holdup.Reason{Kind: holdup.WaitOtherMirrorDown}
