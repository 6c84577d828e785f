package services

import (
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"syncagent/agent/services/unit"
)

// setUnit sets what systemctl says about the unit of a mirror.
func (h *testHost) setUnit(name, enabled, active string) {
	must(h.t, os.WriteFile(h.dir+"/systemctl.is-enabled.syncagent-mirror@"+name, []byte(enabled), 0o600))
	must(h.t, os.WriteFile(h.dir+"/systemctl.is-active.syncagent-mirror@"+name, []byte(active), 0o600))
}

// started returns the mirror of each start since the last call.
func (h *testHost) started() (names []string) {
	log, _ := os.ReadFile(h.dir + "/systemctl.log")
	must(h.t, os.WriteFile(h.dir+"/systemctl.log", nil, 0o600))
	for _, match := range regexp.MustCompile(`enable --now \S+@(\w+)`).FindAllStringSubmatch(string(log), -1) {
		names = append(names, match[1])
	}
	return names
}

// wantStarted fails unless exactly these mirrors were started since the last call.
func (h *testHost) wantStarted(want string) {
	h.t.Helper()
	names := slices.Compact(slices.Sorted(slices.Values(h.started())))
	if got := strings.Join(names, " "); got != want {
		h.t.Errorf("started %q, want %q", got, want)
	}
}

func TestOnlyUnitsThatTheOperatorHasFrozenStayDown(t *testing.T) {
	for _, c := range []struct{ enabled, active, started string }{
		{"enabled", "inactive", "b"},
		{"masked", "inactive", "b"},
		{"masked-runtime", "failed", "b"},
		{"enabled", "failed", "a b"},
		{"disabled", "inactive", "a b"},
	} {
		t.Run(c.enabled+" "+c.active, func(t *testing.T) {
			h := newHost(t, "")
			must(t, h.take(signed(1, "a")))
			h.started()
			h.setUnit("a", c.enabled, c.active)
			must(t, os.WriteFile(h.dir+"/services/mirror-a.yaml", []byte(unit.GroupMark), 0o600)) // as if an upgrade had changed the text
			must(t, h.take(signed(2, "a", "b")))
			h.wantStarted(c.started)
			wantText(t, h.report().NotRun, "")
		})
	}
}

func TestUnitThatTheFollowerHasStoppedIsRevived(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	must(t, os.WriteFile(h.dir+"/services/mirror-a.yaml", []byte(unit.GroupMark), 0o600))
	stopFails := h.dir + "/systemctl.stop.syncagent-mirror@a"
	must(t, os.WriteFile(stopFails, []byte("interrupted"), 0o600))
	wantText(t, fmt.Sprint(h.look()), "interrupted")
	must(t, os.Remove(stopFails))
	h.setUnit("a", "enabled", "inactive")
	h.started()
	must(t, h.look())
	h.wantStarted("a")
}

// A restart of the follower also kills the systemctl that it is asking.
func TestUnitInAnUnknownStateIsNotStarted(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.started()
	h.setUnit("a", "enabled", "")
	wantText(t, fmt.Sprint(Make(t.Context(), h.env)), "gives no answer")
	h.setUnit("a", "enabled", "inactive")
	must(t, Make(t.Context(), h.env))
	h.wantStarted("")
}

func TestStoppedUnitRunsOnlyItsNewDefinition(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.started()
	h.setUnit("a", "enabled", "inactive")
	h.onVerdict(func(string) bool {
		h.wantStarted("a")
		h.setUnit("a", "disabled", "inactive") // as the undo leaves it
		return false
	})
	wantText(t, fmt.Sprint(h.take(signed(2, "a, check: wrong"))), "mirror a")
	h.wantUnits("a")
	h.wantStarted("")
}

func TestTrialAnnouncesNoStopOfAFrozenUnit(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a", "b", "c")))
	h.stops = nil
	h.setUnit("a", "enabled", "inactive")
	h.setState("incomplete")
	wantText(t, fmt.Sprint(h.take(signed(2, "a, check: wrong", "b, check: wrong", "c"))), "incomplete")
	if want := []string{"b", "b", ""}; !slices.Equal(h.stops, want) {
		t.Errorf("the beginning, the rollback and the end have announced %q, want %q", h.stops, want)
	}
}

func TestMaskOutlastsANewDefinition(t *testing.T) {
	for name, definition := range map[string]string{"a": "name: a, check: new", "renamed": "name: renamed"} {
		h := newHost(t, "")
		must(t, h.take(signed(1, "a")))
		h.started()
		h.setUnit("a", "masked", "inactive")
		text := fmt.Appendf(nil, `"@web": {mirrors: [{prefix: /a, dir: /srv/a, %s}, {name: z, prefix: /z, dir: /srv/z}]}`, definition)
		must(t, h.take(Sign(text, network, 2, key("admin")).Encode()))
		h.wantUnits("a z")
		h.wantStarted("z")
		wantText(t, h.report().NotRun, "systemctl unmask syncagent-mirror@a")

		h.setUnit("a", "enabled", "inactive")
		must(t, h.look())
		h.wantStarted(name + " z")
		wantText(t, h.report().NotRun, "")
	}
}

func TestServiceDoesNotClashWithItself(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	must(t, Disable(t.Context(), h.env))
	must(t, h.look())
	wantText(t, h.report().NotRun, "to hand it back, run `syncagent services remove a`")
}

func TestSystemdIsReloadedOnceAfterNewUnits(t *testing.T) {
	const outdatedByNewUnits = `case "$*" in
*" enable "*) [ -e "$0.$5" ] || { : >"$0.$5"; echo yes >"$0.outdated"; } ;;
*NeedDaemonReload*) read -r word <"$0.outdated"; echo "$word" ;;
daemon-reload) echo no >"$0.outdated" ;;
esac
`
	h := newHost(t, "")
	must(t, os.WriteFile(h.dir+"/systemctl", []byte(fakeSystemctl+outdatedByNewUnits), 0o700))
	must(t, h.take(signed(1, "a", "b")))
	log, err := os.ReadFile(h.dir + "/systemctl.log")
	if n := strings.Count(string(log), "daemon-reload"); n != 1 {
		t.Errorf("%d reloads, %v:\n%s", n, err, log)
	}
}
