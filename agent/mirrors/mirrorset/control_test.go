package mirrorset

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/mirrors"
	"syncagent/agent/mirrors/internal/state"
	"syncagent/agent/source"
	"syncagent/agent/staging"
	"syncagent/crdtstore"
	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror"
)

func mayWriteAll(string) bool { return true }

func (h *simHost) title() string {
	status, _ := h.running().Status()
	return status[0].GetName()
}

// deployWithRemovals boots two hosts, and writes a site together with so many deletes that they are held.
func (w *world) deployWithRemovals(site string) {
	old, next := map[string]string{}, map[string]string{"site": site}
	for n := range 21 {
		old[fmt.Sprint("old", n)] = "x"
		next[fmt.Sprint("old", n)] = ""
	}
	w.write(old)
	w.boot(w.hosts[0])
	w.boot(w.hosts[1])
	time.Sleep(simSettle)
	w.write(next)
}

func TestConfirmationOfAnEarlierReleaseNeedsNoYes(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.deployWithRemovals("bad")
		time.Sleep(simSettle)
		_, err := w.hosts[0].running().Confirm(w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: w.hosts[0].title(), AllHosts: true}, mayWriteAll)
		w.must(err)
		time.Sleep(simSettle)
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true}, hostKind{rollback: true, service: true})
}

// grant sends a request, and returns its answer in words.
func (h *simHost) grant(r *apiv1.ConfirmMirrorRequest) (answer string) {
	r.Name = h.title()
	var mayWrite func(string) bool
	if r.GetAllHosts() {
		mayWrite = mayWriteAll
	}
	done, err := h.running().Confirm(h.w.t.Context(), r, mayWrite)
	h.w.must(err)
	answer = "granted"
	if done.GetNeedsYes() {
		answer = "asks"
	}
	for _, hold := range done.GetHolds() {
		answer += fmt.Sprint(" ", strings.TrimPrefix(hold.GetKind().String(), "KIND_"), "=", hold.GetCount())
	}
	return answer
}

func (h *simHost) wantGrant(r *apiv1.ConfirmMirrorRequest, want string) {
	h.w.t.Helper()
	if got := h.grant(r); got != want {
		h.w.t.Errorf("%v: %s, want %s: %s", r, got, want, h)
	}
}

func TestConfirmationOfRemovalsAndABadChangeNeedsAYes(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.deployWithRemovals("bad")
		time.Sleep(simSettle)
		before := w.hosts[1].state()
		w.hosts[0].wantGrant(&apiv1.ConfirmMirrorRequest{Ask: true}, "asks REMOVALS=21 REFUSED=1")
		w.hosts[1].wantGrant(&apiv1.ConfirmMirrorRequest{Ask: true, AllHosts: true}, "asks REMOVALS=21 STOPPED=1")
		time.Sleep(simSettle)
		if w.hosts[0].state() != before || w.hosts[1].state() != before {
			w.t.Errorf("a question has changed files: %s", w.started())
		}
		w.hosts[1].wantGrant(&apiv1.ConfirmMirrorRequest{Yes: true, AllHosts: true}, "granted REMOVALS=21 STOPPED=1")
		time.Sleep(simSettle)
		w.wantCurrent(w.started()...)
	}, hostKind{rollback: true, service: true})
}

func TestConfirmationCountsWhatItsMarkersHaveDoneAlready(t *testing.T) {
	withHosts(t, func(w *world) {
		h := w.hosts[0]
		inOrder(setting("waves", nil), setting("hold", nil))(w) // so the service needs no turn from its agent
		h.beforeConfirm = func() {
			time.Sleep(commandWait / 2)
			if h.state() != w.state() {
				w.t.Errorf("the markers alone have left %q", h.state())
			}
		}
		w.deployWithRemovals("bad")
		time.Sleep(simSettle)
		r, err := h.running().Confirm(w.t.Context(), &apiv1.ConfirmMirrorRequest{Name: h.title(), AllHosts: true}, mayWriteAll)
		if err != nil || r.GetRemovals() != 21 || r.GetChanges() != 1 {
			w.t.Errorf("%v, %v; want 21 removals and 1 change", r, err)
		}
	}, hostKind{rollback: true, service: true})
}

// awaitTrial returns while the first host probes a bad site.
func (w *world) awaitTrial() {
	for end := time.Now().Add(simSettle); !strings.Contains(w.hosts[0].state(), "site=bad"); synctest.Wait() {
		if time.Now().After(end) {
			w.t.Fatalf("no trial: %s", w.hosts[0])
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func TestConfirmationForAllHostsDuringAProbe(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		w.bootAllButLast()
		first := w.hosts[0]
		first.sawSince("ran")
		w.write(map[string]string{"site": "bad"})
		w.awaitTrial()
		first.wantGrant(&apiv1.ConfirmMirrorRequest{Ask: true, AllHosts: true}, "granted ON_TRIAL=1")
		time.Sleep(simSettle)
		if loaded := first.sawSince("ran"); len(loaded) != 1 {
			w.t.Errorf("the change was taken back and loaded again: %q", loaded)
		}
		if status, _ := first.running().Status(); !status[0].GetProbeFails() {
			w.t.Errorf("nothing says that the probe fails: %s", first)
		}
		w.wantCurrent(w.started()...)
	}, hostKind{probe: true}, hostKind{probe: true, swap: true, service: true}, hostKind{probe: true, template: true, service: true})
}

func TestConfirmationOfRemovalsForcesNoTrialUnasked(t *testing.T) {
	testkit.Slow(t)
	withHosts(t, func(w *world) {
		setting("waves", nil)(w) // so the trial is in the pass that finds the removals
		w.deployWithRemovals("bad")
		w.awaitTrial()
		w.hosts[0].wantGrant(&apiv1.ConfirmMirrorRequest{Ask: true, AllHosts: true}, "asks REMOVALS=21 ON_TRIAL=1")
		w.hosts[0].wantGrant(&apiv1.ConfirmMirrorRequest{AllHosts: true}, "granted REMOVALS=21")
		time.Sleep(simSettle)
		if h := w.hosts[0]; h.state() != "crt=0 key=0 logo=0 site=good" {
			w.t.Error(h)
		}
	}, hostKind{probe: true})
}

func TestConfirmationOfAnEditAndABadChangeNeedsAYes(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, _ := worldWithApplications(t)
		inOrder(working("has site=mine && ! has logo=bad"), editing("site=good", "site=mine"), putting("logo", "bad"))(w)
		for _, h := range w.hosts[:2] {
			h.wantGrant(&apiv1.ConfirmMirrorRequest{Ask: true}, "asks REFUSED=1 EDITS=1")
		}
	})
}

func TestConfirmationAsksOnlyForWhatItGrants(t *testing.T) {
	for _, c := range []struct {
		held         string
		here, forAll bool
	}{
		{"REFUSED", false, false},
		{"WAITING", false, false},
		{"REMOVALS WAITING EDITS", false, true},
		{"REMOVALS ON_TRIAL", false, true},
		{"REFUSED NO_ROOM", false, true},
		{"STOPPED EXPIRED", false, true},
		{"STOPPED TEMPLATE", true, true},
	} {
		var h state.Holds
		for kind := range strings.FieldsSeq(c.held) {
			h.Add(apiv1.MirrorHold_Kind(apiv1.MirrorHold_Kind_value["KIND_"+kind]), []string{"/a"})
		}
		for allHosts, want := range map[bool]bool{false: c.here, true: c.forAll} {
			if got := needYes(grantedBy(h, &apiv1.ConfirmMirrorRequest{Ask: true, AllHosts: allHosts}), allHosts); got != want {
				t.Errorf("%s, for all hosts %t: asks %t", c.held, allHosts, got)
			}
		}
	}
}

func TestConfirmationForAllHostsRefusesLocalHolds(t *testing.T) {
	passedOn := []string{"UNSPECIFIED", "REMOVALS", "WAITING", "REFUSED", "STOPPED", "ON_TRIAL", "LOCK"}
	for kind, name := range apiv1.MirrorHold_Kind_name {
		var h state.Holds
		h.Add(apiv1.MirrorHold_KIND_STOPPED, []string{"/a"})
		h.Add(apiv1.MirrorHold_Kind(kind), []string{"/b"})
		what := localHold(grantedBy(h, &apiv1.ConfirmMirrorRequest{Yes: true, AllHosts: true}), false)
		if (what == "") != slices.Contains(passedOn, strings.TrimPrefix(name, "KIND_")) {
			t.Errorf("%s: the refusal is %q", name, what)
		}
	}
}

func TestMarkersMustPassOnEveryHold(t *testing.T) {
	const removals, refused = apiv1.MirrorHold_KIND_REMOVALS, apiv1.MirrorHold_KIND_REFUSED
	for _, c := range []struct {
		kind               apiv1.MirrorHold_Kind
		held, change, want string
	}{
		{removals, "/marked /due", "", ""},
		{removals, "/marked /revoked", "", "/revoked"},
		{removals, "", "", "nobody has deleted"},
		{removals, "/marked /long", "", "too long"},
		{refused, "", "/marked /revoked", ""},
		{refused, "/marked", "", "no put or delete"},
	} {
		m := markers{"/marked": {{Path: record.Confirmation("/marked", at(1))}}}
		if strings.Contains(c.held, "/long") {
			m["/long"] = []crdtstore.Op{{Path: strings.Repeat("/long", 1<<12)}}
		}
		got := m.omits(state.Holds{{Kind: c.kind}}, strings.Fields(c.held), strings.Fields(c.change), dueDeletes{"/due": at(1)})
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: the refusal is %q", c, got)
		}
	}
}

// fullSource has no room for a large value.
type fullSource struct{ mirrors.Source }

func (fullSource) Incoming(context.Context, string) ([]mirror.Incoming, error) {
	return []mirror.Incoming{{Path: "/app/large", Version: record.Version{HLC: 1}, NoRoom: true}}, nil
}

func TestConfirmationThatSkipsALargeFileForcesNoChange(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := worldOf(t, 0, []hostKind{{}})
		h, before := w.hosts[0], w.state()
		store := staging.New(w.store, h.key, func() bool { return true }, staging.OpenTaken(t.TempDir()))
		m, err := mirror.New(fullSource{source.InAgent(store)}, mirror.Options{
			Prefix: "/app", Dir: h.out(), StateDir: t.TempDir(), Waves: []string{"1", "all"}, NoWatch: true, Log: quiet(),
		})
		w.must(err)
		w.must(m.Once(t.Context()))
		w.write(map[string]string{"site": "bad"}) // nobody gives it a turn
		var running sync.WaitGroup
		t.Cleanup(running.Wait)
		running.Go(func() { _ = m.Run(t.Context()) })
		synctest.Wait()
		for n, want := range []string{before, w.state()} {
			r, err := mirrors.NewLocal(&mirrors.Mirror{Mirror: m}, mirrors.Agent{}).Do(t.Context(), &apiv1.MirrorCommand{Confirm: true})
			synctest.Wait()
			if err != nil || r.GetChanges() != 1 || h.state() != want {
				t.Fatalf("confirmation %d: %v, %v; the files have %q, want %q", n+1, r, err, h.state(), want)
			}
		}
	})
}
