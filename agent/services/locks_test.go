package services

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"connectrpc.com/connect"

	apiv1 "syncagent/agent/api/v1"
)

// testLocks stands in for the agent's restart locks.
type testLocks struct {
	blocked string   // the lock that another host has
	lasts   bool     // that host does not just ask for it
	calls   []string // such as "NEED_WANT /locks/a trial"
}

// reportMirror answers the requests for locks, notes the stops of trials, and takes any other report.
func (h *testHost) reportMirror(_ context.Context, r *connect.Request[apiv1.ReportMirrorRequest]) (*connect.Response[apiv1.ReportMirrorResponse], error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	answer := &apiv1.ReportMirrorResponse{}
	if list := r.Msg.GetTrialStops(); list != nil {
		var names []string
		for _, s := range list.GetServices() {
			names = append(names, s.GetName())
		}
		h.stops = append(h.stops, strings.Join(slices.Compact(names), " "))
	}
	if asked := r.Msg.GetPrepare().GetLock(); asked != nil {
		user := asked.GetDir()
		if asked.GetTrial() {
			user = "trial"
		}
		h.locks.calls = append(h.locks.calls, strings.Join(strings.Fields(fmt.Sprintln(asked.GetNeed(), asked.GetPrefix(), user)), " "))
		answer.Lock = &apiv1.LockAnswer{Granted: asked.GetPrefix() != h.locks.blocked, Why: "web2 has " + asked.GetPrefix()}
		answer.Lock.Blocked = !answer.GetLock().GetGranted() && h.locks.lasts
	}
	return connect.NewResponse(answer), nil
}

func (h *testHost) block(lock string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.locks.blocked = lock
}

// wantLockCalls fails unless these were made since the last check.
func (h *testHost) wantLockCalls(want ...string) {
	h.t.Helper()
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(h.locks.calls, want) {
		h.t.Errorf("the agent was told %q, want %q", h.locks.calls, want)
	}
	h.locks.calls = nil
}

func locked(name, lock, command string) string {
	return fmt.Sprintf("%s, restart_lock: /locks/%s, on_change: '%s'", name, lock, command)
}

func TestLocksOfATrial(t *testing.T) {
	a := locked("a", "x", "one")
	for _, c := range []struct {
		name          string
		before, after []string
		want          string
	}{
		{"no lock", []string{"a"}, []string{"b"}, ""},
		{"another service changes", []string{a, "b"}, []string{a, "c"}, ""},
		{"added, in a fixed order", nil, []string{locked("a", "y", "one"), locked("b", "x", "one"), locked("c", "y", "one")}, "/locks/x /locks/y"},
		{"edited", []string{a}, []string{locked("a", "x", "two")}, "/locks/x"},
		{"gets a lock", []string{"a, on_change: one"}, []string{a}, "/locks/x"},
		{"gets another lock", []string{a}, []string{locked("a", "y", "one")}, "/locks/x /locks/y"},
		{"loses its lock", []string{a}, []string{"a, on_change: two"}, ""},
		{"removed", []string{a, "b"}, []string{"b"}, ""},
	} {
		var lists [2][]Definition
		for i, settings := range [][]string{c.before, c.after} {
			var err error
			lists[i], err = remembered(signed(1, settings...)).For("web1", []string{"@web"})
			must(t, err)
		}
		if got := strings.Join(locksBetween(lists[0], lists[1]), " "); got != c.want {
			t.Errorf("%s: the trial takes %q, want %q", c.name, got, c.want)
		}
	}
}

func TestG17_TrialStopsNothingBeforeItHasItsLocks(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a", "b", "c")))
	h.wantLockCalls()
	h.stopped()

	h.block("/locks/y")
	h.place(signed(2, locked("a", "y", "true"), locked("b", "x", "true")))
	if err := makeOnce(t.Context(), h.env); !isWait(err) {
		t.Fatalf("got %v, want a wait", err)
	}
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_WANT /locks/y trial")
	wantText(t, h.stopped(), "")
	wantText(t, h.report().Refusal+h.report().NotRun, "")
	wantText(t, (&gate{}).Wait().String(), "web2 has /locks/y")

	h.block("")
	must(t, Make(t.Context(), h.env))
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_WANT /locks/y trial", "NEED_DONE trial")
	h.wantUnits("a b")
	wantText(t, (&gate{}).Wait().String(), "")
}

func TestG17_BlockedTrialGivesItsOtherLocksBack(t *testing.T) {
	h := newHost(t, "")
	h.locks.lasts = true
	h.block("/locks/y")
	h.place(signed(1, locked("a", "x", "true"), locked("b", "y", "true")))
	for _, want := range [][]string{{"NEED_WANT /locks/x trial", "NEED_WANT /locks/y trial", "NEED_DONE trial"}, {"NEED_WANT /locks/y trial"}} {
		if err := makeOnce(t.Context(), h.env); !isWait(err) {
			t.Fatalf("got %v, want a wait", err)
		}
		h.wantLockCalls(want...)
	}
	h.block("")
	must(t, Make(t.Context(), h.env))
	h.wantLockCalls("NEED_WANT /locks/y trial", "NEED_WANT /locks/x trial", "NEED_DONE trial")
}

// The gate asks for the locks of a newer file while the trial of an earlier one may still be undone.
func TestG17_BlockedFileLeavesABegunTrialItsLocks(t *testing.T) {
	h := newHost(t, "")
	h.locks.lasts = true
	h.block("/locks/y")
	g, both := &gate{ctx: t.Context(), env: h.env}, wish{2, []string{"/locks/x", "/locks/y"}}
	must(t, writeState(memoryFile, memory{Trial: &trial{Locks: []string{"/locks/x"}}}))
	g.ask(both, nil)
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_WANT /locks/y trial")
	must(t, writeState(memoryFile, memory{}))
	g.ask(both, nil)
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_WANT /locks/y trial", "NEED_DONE trial")
}

func TestG17_UndoneTrialPassesItsLockToTheService(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, locked("a", "x", "true"))))
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_DONE trial")
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.take(signed(2, locked("a", "x", "false")))), "incomplete")
	h.wantLockCalls("NEED_WANT /locks/x trial", "NEED_WANT /locks/x /srv/a", "NEED_DONE trial")
}

func TestTrialWithoutANewFileWaitsAndIsNotRefused(t *testing.T) {
	h := newHost(t, "")
	byHand := h.dir + "/mirror-a.env"
	must(t, os.WriteFile(byHand, []byte("PREFIX=/a\nDIR=/srv/a\n"), 0o600))
	must(t, h.take(signed(1, locked("a", "x", "true"))))
	must(t, os.Remove(byHand))
	h.block("/locks/x")
	must(t, h.look())
	h.wantUnits("")
	wantText(t, h.report().NotRun, "")
	wantText(t, (&gate{}).Wait().String(), "web2 has /locks/x")
	h.block("")
	must(t, h.look())
	h.wantUnits("a")
}
