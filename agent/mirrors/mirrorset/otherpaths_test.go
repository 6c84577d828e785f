package mirrorset

import (
	"runtime"
	"slices"
	"testing"
	"time"

	"syncagent/agent/mirrors/internal/mirrortest"
	"syncagent/crdtstore"
	"syncagent/internal/progress"
	"syncagent/internal/test/testkit"
)

// In these tests, a change makes a template read other paths than its last good text has.

// listOnlyWithGoodSite has the templates print any other site than the good one alone, without their list.
func (w *world) listOnlyWithGoodSite() {
	for _, h := range w.hosts {
		h.preface, h.edit = `{{ if key "/app/site" | eq "site=good" }}`, `{{ else }}{{ key "/app/site" }}{{ end }}`
	}
}

func TestG14_BackendsPassARefusedTextThatDoesNotListThem(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.listOnlyWithGoodSite()
		w.register("backend1", "good")
		w.stopBadSite()
		w.register("backend2", "good")
		time.Sleep(simSettle / 2)
		w.restartAll()
		w.register("backend1", "")
		lease := mirrortest.PutOp("leased", "good")
		lease.Expires = time.Now().Add(simSettle / 4)
		mirrortest.Write(w.t, w.store, lease)
		time.Sleep(simSettle / 2)
		for _, h := range w.started() {
			w.wantStatus(h, "backend2=good crt=0 key=0 logo=0 site=good", "")
		}
		w.wantBadOn(1)
		ran := w.hosts[0].saw("ran")
		if bad := slices.DeleteFunc(slices.Clone(ran), func(s string) bool { return s != "site=bad" }); len(bad) != 1 {
			w.t.Errorf("the first host saw %q", ran)
		}
		w.settle(map[string]string{"site": "good"})
		w.wantCurrent(w.started()...)
	}, hostKind{template: true, rollback: true}, hostKind{template: true, rollback: true, service: true})
}

func TestPathOfTheLastGoodTextCountsUntilAnotherTextHasPassed(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.listOnlyWithGoodSite()
		w.stopBadSite()
		wantStage := func(op crdtstore.Op, mirrored, triggered bool) {
			w.t.Helper()
			of := []progress.PathVersion{{Path: op.Path, Version: mirrortest.Write(w.t, w.store, op)}}
			if triggered {
				w.wantNoFaultAtFirst(w.hosts[0], of)
			}
			time.Sleep(simSettle / 2)
			for _, h := range w.started() {
				p, _ := h.follow(w.t.Context(), h.key, of, progress.StageTriggered)
				got := p.Of[0]
				hasRun := !got.Unmirrored && got.Stage == progress.StageTriggered
				if got.Unmirrored == mirrored || hasRun != triggered {
					w.t.Errorf("%s on %s: %+v", op.Value, h.name, got)
				}
			}
		}
		lease := mirrortest.PutOp("leased", "good")
		lease.Expires = time.Now().Add(24 * time.Hour)
		wantStage(lease, true, true)
		wantStage(mirrortest.PutOp("logo", "waits"), true, false)
		w.settle(map[string]string{"site": "better"})
		wantStage(mirrortest.PutOp("logo", "unused"), false, false)
	}, hostKind{template: true, rollback: true}, hostKind{template: true, rollback: true, service: true})
}

// wantNoFaultAtFirst asks a host about a new value as a wait does, while its template has the value and its mirror may not.
func (w *world) wantNoFaultAtFirst(h *simHost, of []progress.PathVersion) {
	w.t.Helper()
	for range 200 {
		if p, _ := h.follow(w.t.Context(), h.key, of, progress.StageTriggered); !p.Fault.IsZero() {
			w.t.Errorf("a wait fails on %s: %s", h.name, p.Fault)
			return
		}
		runtime.Gosched()
	}
}
