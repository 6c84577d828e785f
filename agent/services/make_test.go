package services

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/acl"
	"syncagent/agent/services/unit"
	"syncagent/internal/record"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror"
)

func TestOnlyWhatChangedIsRestarted(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a", "b", "c")))
	must(t, h.take(signed(2, "a", "b, file_mode: '0600'", "d")))
	h.wantUnits("a b d")
	if got, want := h.stopped(), "disable --now syncagent-mirror@b; disable --now syncagent-mirror@c"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}

	must(t, os.WriteFile(h.dir+"/services/mirror-a.yaml", []byte(strings.Replace(h.settingsOfA(), "mode: pull", "check: x", 1)), 0o600))
	must(t, h.look())
	wantText(t, h.stopped(), "stop syncagent-mirror@a")
	must(t, h.look())
	wantText(t, h.stopped(), "")
}

func TestBrokenDefinitionFailsAndGoesBack(t *testing.T) {
	for _, tc := range []struct{ settings, state, says string }{
		{"a, file_mode: '0600'", "incomplete", "mirror a: it is incomplete"},
		{"a, owner: nobody-has-this-name", "ok", "mirror a: owner"},
	} {
		t.Run(tc.says, func(t *testing.T) {
			h := newHost(t, "")
			good := signed(1, "a")
			must(t, h.take(good))
			before := h.settingsOfA()
			h.setState(tc.state)
			wantText(t, fmt.Sprint(h.take(signed(2, tc.settings, "b"))), tc.says)

			h.place(good)
			must(t, Make(t.Context(), h.env))
			h.wantUnits("a")
			if after := h.settingsOfA(); after != before {
				t.Errorf("the settings are\n%s", after)
			}
			if why := h.report().Refusal; !strings.Contains(why, tc.says) || strings.Contains(why, "the output") {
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
	wantText(t, fmt.Sprint(Make(t.Context(), h.env)), "mirror db: it is incomplete")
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

func TestHostThatMissedTheRenamingOfItsGroupKeepsItsServices(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.stopped()
	renamed := Sign([]byte(`"@shop": {mirrors: [{name: a, prefix: /a, dir: /srv/a}]}`), network, 2, key("admin")).Encode()
	h.setHistory(renamed)
	h.showPolicy(policyText(3, "group @shop web1"), "admin")
	must(t, h.look())
	h.wantUnits("a")
	h.placeFor("@shop", renamed)
	must(t, Make(t.Context(), h.env))
	h.wantUnits("a")
	wantText(t, h.stopped(), "")
}

func TestMoveToAnotherGroupIsOneTrial(t *testing.T) {
	h := newHost(t, "")
	file := signed(1, "a")
	moveTo := func(serial int, group string) error {
		h.showPolicy(policyText(serial, "group "+group+" web1"), "admin")
		return h.look()
	}
	must(t, h.take(file))
	must(t, moveTo(3, "@db"))
	h.wantUnits("a")

	h.placeFor("@db", file)
	h.setState("incomplete")
	wantText(t, fmt.Sprint(Make(t.Context(), h.env)), "mirror db: it is incomplete")
	h.placeFor("@db", nil)
	must(t, Make(t.Context(), h.env))
	h.wantUnits("a")

	h.placeFor("@db", file)
	h.setState("ok")
	must(t, Make(t.Context(), h.env))
	h.wantUnits("db")

	// The way back needs no copy.
	h.setState("incomplete")
	wantText(t, fmt.Sprint(moveTo(4, "@web")), "mirror a: it is incomplete")
	h.stopped()
	must(t, h.look())
	h.wantUnits("db")
	wantText(t, h.stopped(), "")
	wantText(t, h.report().NotRun, "mirror a has failed its trial")

	must(t, moveTo(5, "@other"))
	h.wantUnits("")
	wantText(t, h.report().NotRun, "")
}

func TestNewHostKeepsTrying(t *testing.T) {
	h := newHost(t, "")
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.take(signed(1, "a"))), "incomplete")
	h.place(nil)
	if Make(t.Context(), h.env) == nil {
		t.Error("after a rollback that succeeds, the mirror does not try again")
	}
	h.wantUnits("")
	h.setState("ok")
	must(t, h.take(signed(1, "a")))
}

// The admin who has just published the file sees the refusal, and other hosts hold the change.
func TestFirstFileAfterOptingInStaysRefused(t *testing.T) {
	h := newHost(t, "")
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.take(signed(uint64(time.Now().UnixMilli()), "a"))), "incomplete")
	h.place(nil)
	must(t, Make(t.Context(), h.env))
	h.wantUnits("")
}

func TestCrashedTrialIsTakenBackWithoutTheAgent(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.place(signed(2, "b"))
	ctx, crash := context.WithCancel(t.Context())
	readTrial = func(mirror.StateDir) (mirror.SettingsTrial, error) { crash(); return mirror.SettingsTrial{}, nil }
	wantText(t, fmt.Sprint(Make(ctx, h.env)), "no verdict")
	h.wantUnits("b")

	away := envAt(t, h.dir+"/none")
	away.ConfigFile = h.cfg.File
	if withHost(t.Context(), away, func(*host) error { return nil }) == nil {
		t.Error("the agent is away, and that is no error")
	}
	h.wantUnits("a")
}

func TestServiceThatFailsAfterAClashIsTriedOnce(t *testing.T) {
	h := newHost(t, "")
	must(t, os.WriteFile(h.dir+"/mirror-mine.env", []byte("PREFIX=/y\nDIR=/srv/b\n"), 0o600))
	must(t, h.take(signed(1, "a", "b")))
	must(t, os.Remove(h.dir+"/mirror-mine.env"))
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.look()), "incomplete")
	h.stopped()
	must(t, h.look())
	h.wantUnits("a")
	wantText(t, h.stopped(), "")
	wantText(t, h.report().NotRun, "mirror b has failed its trial")
}

func TestServiceOfAnEarlierReleaseKeepsItsJournal(t *testing.T) {
	h := newHost(t, "")
	file := signed(1, `a, on_change: "echo \"$x\"\nreload"`)
	must(t, writeState(memoryFile, memory{Network: network.String(), Host: record.KeyOf(key("web1")).String(), InForce: file, InForceFor: []string{"@web"}}))
	text := unit.GroupMark + "PREFIX=\"/a\"\nDIR=\"/srv/a\"\nSYNCAGENT_MIRROR_MODE=\"pull\"\nSYNCAGENT_MIRROR_ON_CHANGE=\"echo \\\"\\$x\\\"\nreload\"\n"
	earlier := unit.JournalsBelow(unit.State + "/a")
	must(t, errors.Join(os.WriteFile(h.dir+"/mirror-a.env", []byte(text), 0o600), os.MkdirAll(earlier, 0o700), os.WriteFile(earlier+"/a.journal", nil, 0o600)))
	h.setState("incomplete") // a trial would fail
	must(t, h.look())
	wantText(t, h.stopped(), "stop syncagent-mirror@a")
	if len(safepath.Existing(string(stateOf("/srv/a"))+"/a.journal")) == 0 {
		t.Error("the journal is not with its directory")
	}
}

func TestSelfIsTheNameInThePolicy(t *testing.T) {
	f, err := Parse("file", []byte(`"@web":
  mirrors: [{prefix: "/hosts/{self}", dir: "/srv/{self}"}]
  templates: [{name: t, source: "/t/{self}", from_store: true, prefix: "/v/{self}", destination: "/etc/{self}.conf"}]`))
	must(t, err)
	all, err := f.For("web1", []string{"@web"})
	must(t, err)
	got := fmt.Sprintln(all[0].Name, all[0].From, all[0].To, all[1].From, all[1].Prefix(), all[1].To)
	wantText(t, got, "hosts-self /hosts/web1 /srv/web1 /t/web1 /v/web1 /etc/web1.conf")
	for _, name := range []string{"", "..", "a/b", "../../etc"} {
		if _, err := f.For(name, []string{"@web"}); err == nil {
			t.Errorf("the name %q is taken", name)
		}
	}

	guest := record.KeyOf(key("guest"))
	policy, err := acl.ParseSigned(acl.Sign(policyText(2), network, key("admin")))
	must(t, err)
	invited := trust{Host: guest.String(), policy: policy}
	for alias, counts := range map[string]bool{acl.GuestAlias("web", guest): true, "db1": false, acl.GuestAlias("../x", guest): false} {
		if got := invited.name(fmt.Sprintln("identity", alias, guest)); (got == alias) != counts {
			t.Errorf("the agent says %q, and the name is %q", alias, got)
		}
	}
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
	marker, journal := dir+"/.syncagent-mirror", string(stateOf(dir))+"/a.journal"
	for serial, tc := range []struct {
		prefix, flags string
		stays         bool
	}{{"/one", "", true}, {"/one", "check: ':'", true}, {"/two", "", false}} {
		must(t, errors.Join(os.WriteFile(marker, nil, 0o600), os.MkdirAll(filepath.Dir(journal), 0o700), os.WriteFile(journal, nil, 0o600)))
		text := fmt.Appendf(nil, `"@web": {mirrors: [{name: a, prefix: %s, dir: %q, %s}]}`, tc.prefix, dir, tc.flags)
		must(t, h.take(Sign(text, network, uint64(serial), key("admin")).Encode()))
		if left := safepath.Existing(marker, journal); tc.stays && len(left) != 2 || !tc.stays && len(left) != 0 {
			t.Errorf("%+v: left %v", tc, left)
		}
		if passedOn := len(safepath.Existing(string(stateOf(dir))+"/a.former")) > 0; passedOn == tc.stays {
			t.Errorf("%+v: the next mirror gets the old files: %t", tc, passedOn)
		}
	}
}

func TestOnlyAFreshFileRunsCommandsWithoutValues(t *testing.T) {
	for age, want := range map[time.Duration]bool{time.Hour: false, -time.Hour: true} {
		h := newHost(t, "")
		var tried mirror.SettingsTrial
		readTrial = func(d mirror.StateDir) (mirror.SettingsTrial, error) {
			tried, _ = d.Trial()
			return h.verdict(d)
		}
		must(t, h.take(signed(uint64(time.Now().Add(-age).UnixMilli()), "a, on_change: reload")))
		if tried.Load != want {
			t.Errorf("a file of the age %s runs the command: %t", age, tried.Load)
		}
	}
}

func TestReplacedInvitationNamesTheRemedy(t *testing.T) {
	h := newHost(t, "withdrawn")
	wantText(t, fmt.Sprint(h.look()), "does not admit")
	h.writeKey(h.cfg.InvitationFile(), "renewed")
	wantText(t, fmt.Sprint(h.look()), "syncagent services enable")
}
