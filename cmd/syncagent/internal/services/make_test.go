package services

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/cmd/syncagent/internal/unit"
	"syncagent/cmd/syncagent/internal/userfile"
)

func TestOnlyWhatChangedIsRestarted(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a", "b", "c")))
	must(t, h.take(signed(2, "a", "b, file_mode: '0600'", "d")))
	h.wantUnits("a b d")
	if got, want := h.stopped(), "disable --now syncagent-mirror@c; stop syncagent-mirror@b"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	must(t, os.WriteFile(h.dir+"/mirror-a.env", []byte(unit.GroupMark+"PREFIX=/a\nDIR=/srv/a\nSYNCAGENT_MIRROR_CHECK=x\n"), 0o600))
	must(t, h.look())
	wantText(t, h.stopped(), "stop syncagent-mirror@a")
	must(t, h.look())
	wantText(t, h.stopped(), "")
}

func TestBrokenDefinitionFailsAndGoesBack(t *testing.T) {
	for _, tc := range []struct{ settings, state, says string }{
		{"a, check: echo secret; exit 3", "ok", "mirror a: its check fails"},
		{"a, on_change: [/bin/sh, -c, 'echo secret; exit 3']", "ok", "mirror a: its on-change fails"},
		{"a, probe: echo secret; exit 3", "ok", "mirror a: its probe fails"},
		{"a, file_mode: '0600'", "incomplete", "mirror a is incomplete"},
		{"a, file_mode: '0600'", "gone", "mirror a does not run"},
		{"a, owner: nobody-has-this-name", "ok", "mirror a: owner"},
	} {
		t.Run(tc.says, func(t *testing.T) {
			h := newHost(t, "")
			good := signed(1, "a")
			must(t, h.take(good))
			before, _ := os.ReadFile(h.dir + "/mirror-a.env")
			h.setState(tc.state)
			wantText(t, fmt.Sprint(h.take(signed(2, tc.settings, "b"))), tc.says)

			h.place(good)
			must(t, Make(t.Context(), h.env))
			h.wantUnits("a")
			if after, _ := os.ReadFile(h.dir + "/mirror-a.env"); string(after) != string(before) {
				t.Errorf("the settings are\n%s", after)
			}
			if why := h.report().Refusal; !strings.Contains(why, tc.says) || strings.Contains(why, "secret") {
				t.Errorf("other hosts are told %q", why)
			}
			wantText(t, fmt.Sprint(Check(t.Context(), h.env)), "older") // if a host puts it back in the store
		})
	}
}

// The file works for @web, but may be stopped for @db.
func TestEnteredGroupWaitsForItsCopy(t *testing.T) {
	h := newHost(t, "")
	file := signed(1, "a")
	must(t, h.take(file))
	h.showPolicy(policyText(3, "group @web web1", "group @db web1"), "admin")
	must(t, h.look())
	h.wantUnits("a")

	h.placeFor("@db", file)
	h.setState("incomplete")
	wantText(t, fmt.Sprint(Make(t.Context(), h.env)), "mirror db is incomplete")
	h.placeFor("@db", nil)
	must(t, Make(t.Context(), h.env))
	h.wantUnits("a")

	h.placeFor("@db", file)
	h.setState("ok")
	must(t, Make(t.Context(), h.env))
	h.wantUnits("a db")

	// The copy stays when the host leaves, so the mirror has no change when it returns.
	h.showPolicy(policyText(4, "group @web web1"), "admin")
	must(t, Make(t.Context(), h.env))
	h.wantUnits("a")
	h.showPolicy(policyText(5, "group @web web1", "group @db web1"), "admin")
	must(t, h.look())
	h.wantUnits("a db")
}

func TestNewHostKeepsTrying(t *testing.T) {
	h := newHost(t, "")
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.take(signed(1, "a"))), "incomplete")
	h.place(nil)
	if Make(t.Context(), h.env) == nil {
		t.Error("after a rollback that succeeds, the mirror does not try again")
	}
	h.wantUnits("a")
	h.setState("ok")
	must(t, h.take(signed(1, "a")))
}

func TestServicesMadeByHandStay(t *testing.T) {
	h := newHost(t, "")
	byHand := map[string]string{"a": "PREFIX=/x\nDIR=/srv/x\n", "mine": "PREFIX=/y\nDIR=/srv/b/sub/\n", "other": "PREFIX=/z\nDIR=/srv/z\n"}
	for name, text := range byHand {
		must(t, os.WriteFile(h.dir+"/mirror-"+name+".env", []byte(text), 0o600))
	}
	must(t, h.take(signed(1, "a", "b", "c")))
	h.wantUnits("a c mine other")
	wantText(t, h.report().NotRun, "mirror a does not run: it clashes with syncagent-mirror@a")
	wantText(t, h.report().NotRun, "mirror b does not run: it clashes with syncagent-mirror@mine")

	must(t, os.Remove(h.dir+"/mirror-mine.env"))
	delete(byHand, "mine")
	must(t, h.look())
	h.wantUnits("a b c other")

	must(t, h.take(signed(2)))
	h.wantUnits("a other")
	wantText(t, h.report().NotRun, "")
	for name, want := range byHand {
		if text, _ := os.ReadFile(h.dir + "/mirror-" + name + ".env"); string(text) != want {
			t.Errorf("%s is now\n%s", name, text)
		}
	}
}

func TestDirectoryCanGetAnotherPrefix(t *testing.T) {
	h := newHost(t, "")
	dir := t.TempDir()
	marker, journal := dir+"/.syncagent-mirror", unit.JournalsBelow(unit.State+"/a")+"/a.journal"
	for serial, tc := range []struct {
		prefix, flags string
		stays         bool
	}{{"/one", "", true}, {"/one", "check: ':'", true}, {"/two", "", false}} {
		must(t, errors.Join(os.WriteFile(marker, nil, 0o600), os.MkdirAll(filepath.Dir(journal), 0o700), os.WriteFile(journal, nil, 0o600)))
		text := fmt.Appendf(nil, `"@web": {mirrors: [{name: a, prefix: %s, dir: %q, %s}]}`, tc.prefix, dir, tc.flags)
		must(t, h.take(Sign(text, network, uint64(serial), key("admin")).Encode()))
		if left := userfile.Existing(marker, journal); tc.stays && len(left) != 2 || !tc.stays && len(left) != 0 {
			t.Errorf("%+v: left %v", tc, left)
		}
	}
}
