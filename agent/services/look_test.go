package services

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/config"
	"syncagent/agent/services/unit"
	"syncagent/sync/spec"
)

// idleHost is a host with the mirror a, and its lookout.
type idleHost struct {
	*testHost
	looks *lookout
}

func newIdleHost(t *testing.T) idleHost {
	t.Helper()
	h := idleHost{testHost: newHost(t, "")}
	must(t, h.take(signed(1, "a")))
	h.looks = newLookout(t.Context(), h.env, h.env.Agent, slog.New(slog.DiscardHandler))
	t.Cleanup(h.looks.close)
	h.lookOnce()
	h.await("the first event of the watch", h.looks.news.arrived.Load)
	h.settle()
	return h
}

func (h idleHost) lookOnce() { _, _ = h.looks.look(h.t.Context()) }

// settle looks until no look is due. One repairs, the next may record that, and the last confirms it.
func (h idleHost) settle() {
	h.t.Helper()
	for range 4 {
		if !h.looks.isDue() {
			return
		}
		h.lookOnce()
	}
	h.t.Fatalf("the follower does not become idle: %+v", h.report())
}

func (h idleHost) await(what string, ok func() bool) {
	h.t.Helper()
	for end := time.Now().Add(time.Minute); !ok(); time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			h.t.Fatal("no sign of " + what)
		}
	}
}

// edit writes a file in place. It repeats that until the file's clock has ticked, as it has between two real looks.
func (h idleHost) edit(file, text string) {
	before := stamped{path: file}.stamp()
	h.await("a new stamp", func() bool {
		must(h.t, os.WriteFile(file, []byte(text), 0o600))
		return stamped{path: file}.stamp() != before
	})
}

// awaitTick waits until a change gives a directory another stamp than it has.
func (h idleHost) awaitTick() {
	file := filepath.Join(h.t.TempDir(), "clock")
	h.edit(file, "")
	h.edit(file, "")
}

func (h idleHost) makeByHand(name, dir string) {
	s := &unit.Service{Kind: unit.Mirror, Name: name, From: "/" + name, To: dir}
	must(h.t, s.Write(config.Service{Entry: s.NewEntry()}))
}

func TestIdleFollowerLooksAgainAfterEachKindOfChange(t *testing.T) {
	h := newIdleHost(t)
	fileOfA, settings := h.dir+"/services/mirror-a.yaml", h.settingsOfA()
	rewrite := func(file string) func() {
		return func() {
			text, err := os.ReadFile(file)
			must(t, err)
			h.edit(file, string(text))
		}
	}
	for _, c := range []struct {
		name   string
		change func()
	}{
		{"a service's file is edited", func() { h.edit(fileOfA, settings+"paused: true\n") }},
		{"it is deleted", func() { must(t, os.Remove(fileOfA)) }},
		{"a service is made by hand", func() { h.makeByHand("b", "/srv/b") }},
		{"a file of 0.9.0 appears", func() { h.edit(h.dir+"/mirror-c.env", "PREFIX=/c\nDIR=/srv/c\n") }},
		{"the configuration is written", rewrite(h.cfg.File)},
		{"the identity is written", rewrite(h.cfg.IdentityFile())},
		{"the memory is written", rewrite(filepath.Join(StateDir, memoryFile))},
		{"the report is written", rewrite(filepath.Join(StateDir, reportFile))},
		{"a copy is written", rewrite(filepath.Join(publishedDir(), "@web"))},
		{"a file is confirmed", func() { must(t, noteConfirmed(nil)) }},
		{"a directory further up gets another mode", func() { must(t, os.Chmod(filepath.Dir(h.dir), 0o711)) }},
		{"the agent changes its list of held files", func() { h.edit(h.cfg.HeldFile(), "{}") }},
		{"an hour passes", func() { h.looks.looked = h.looks.looked.Add(-longestIdle - time.Second) }},
	} {
		h.awaitTick()
		c.change()
		if !h.looks.isDue() {
			t.Errorf("%s, and no look is due", c.name)
		}
		h.settle()
		if got := h.settingsOfA(); got != settings {
			t.Errorf("%s, and the mirror has the settings %q", c.name, got)
		}
	}
}

func TestIdleFollowerFollowsAChangeOfGroups(t *testing.T) {
	h := newIdleHost(t)
	h.showPolicy(policyText(3, "group @web db1"), "admin")
	h.events <- &apiv1.Event{Type: apiv1.EventType_EVENT_TYPE_POLICY}
	h.await("a due look", h.looks.isDue)
	h.lookOnce()
	h.wantUnits("")
}

func TestIdleFollowerWatchesAgainAfterARestartOfTheAgent(t *testing.T) {
	h := newIdleHost(t)
	h.events <- nil
	h.await("a due look", h.looks.isDue)
	h.lookOnce()
	h.await("the first event of the next watch", h.looks.news.arrived.Load)
	h.settle()
}

func TestIdleFollowerGivesBackLocksThatNoTrialHasUsed(t *testing.T) {
	h := newIdleHost(t)
	h.looks.locks.wished = time.Now()
	if !h.looks.isDue() {
		t.Fatal("no look is due after a wish for locks")
	}
	h.lookOnce()
	h.locks.calls, h.looks.locks.wished = nil, time.Time{}
	h.settle()
	if len(h.locks.calls) == 0 {
		t.Error("the follower is idle, and has kept the locks")
	}
}

// Neither the agent nor a file of the follower shows the end of these states.
func TestFollowerIsNotIdleWhileSomethingIsOpen(t *testing.T) {
	for name, open := range map[string]func(idleHost){
		"a masked unit": func(h idleHost) {
			h.setUnit("b", "masked", "inactive")
			must(h.t, h.take(signed(2, "a", "b")))
		},
		"a file that is mirrored by hand into a service's directory": func(h idleHost) {
			m := spec.NewMirror()
			m.Prefix, m.File = "/b", "/srv/a/b"
			must(h.t, (&unit.Service{Kind: unit.Mirror, Name: "b"}).Write(config.Service{Entry: &m}))
		},
		"a policy that is not accepted": func(h idleHost) { h.showPolicy(policyText(3, "group @web web1"), "thief") },
	} {
		t.Run(name, func(t *testing.T) {
			h := newIdleHost(t)
			open(h)
			for range 4 {
				h.lookOnce()
			}
			if !h.looks.isDue() {
				t.Error("no look is due")
			}
		})
	}
}
