package services

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"syncagent/agent/services/unit"
)

// asOf090 gives the host the memory and the unit that 0.9.0 has made for the mirror a of the file in force.
func (h *testHost) asOf090(flags map[string]string) {
	s := unit.Service{Kind: unit.Mirror, Name: "a", From: "/a", To: "/srv/a", OfGroup: true}
	var m map[string]any
	text, err := os.ReadFile(filepath.Join(StateDir, memoryFile))
	must(h.t, errors.Join(err, json.Unmarshal(text, &m)))
	delete(m, "definitions")
	m["services"] = []recorded{{Service: s, Flags: flags}}
	text, err = json.Marshal(m)
	must(h.t, errors.Join(err, os.WriteFile(filepath.Join(StateDir, memoryFile), text, 0o600), s.RemoveSettings()))
	env := unit.GroupMark + "PREFIX=/a\nDIR=/srv/a\nSYNCAGENT_MIRROR_STATE_DIR=" + string(stateOf(s.To)) + "\n"
	for flag, value := range flags {
		env += fmt.Sprintf("SYNCAGENT_MIRROR_%s='%s'\n", strings.ToUpper(strings.ReplaceAll(flag, "-", "_")), value)
	}
	must(h.t, os.WriteFile(h.dir+"/mirror-a.env", []byte(env), 0o600))
}

func TestUpgradeStartsNoTrial(t *testing.T) {
	for _, c := range []struct {
		settings string
		flags    map[string]string
		gets     string // what 0.9.0 has not recorded
	}{
		{"check: [nginx, -t], waves: [1, all], debounce: {max: 2s}, timeout: 90s, on_change: a && b", map[string]string{
			"mode": "pull", "check": "nginx -t", "waves": `["1","all"]`, "debounce": "100ms:2s", "command-timeout": "1m30s", "on-change": "a && b",
		}, ""},
		{"mode: both, preserve_mode: true", map[string]string{"mode": "both", "preserve-mode": "true"}, ""},
		{"mode: both, preserve_mode: false", map[string]string{"mode": "both"}, "preserve_mode: false"},
		{"on_change: x, rollback: true, debounce: 1s", map[string]string{"mode": "pull", "on-change": "x", "rollback": "true"}, "min: 1s"},
	} {
		t.Run(c.settings, func(t *testing.T) {
			h := newHost(t, "")
			must(t, h.take(signed(1, "a, "+c.settings)))
			h.asOf090(c.flags)
			h.setState("incomplete") // a trial would fail
			must(t, h.look())
			_, err := unit.Convert(t.Context())
			must(t, errors.Join(err, h.look()))
			if stopped := h.stopped(); c.gets == "" && stopped != "" {
				t.Errorf("the upgrade has run: %s", stopped)
			}
			if settings := h.settingsOfA(); settings == "" || !strings.Contains(settings, c.gets) {
				t.Errorf("the service has the settings %q", settings)
			}
			text, _ := os.ReadFile(filepath.Join(StateDir, memoryFile))
			if bytes.Contains(text, []byte(`"services"`)) {
				t.Errorf("the memory keeps the services of 0.9.0 beside the definitions: %s", text)
			}
		})
	}
}

func TestUnitThatNeedsItsEnvFileKeepsRunningAndRefusesChanges(t *testing.T) {
	h := newHost(t, "")
	must(t, h.take(signed(1, "a")))
	h.asOf090(map[string]string{"mode": "pull"})
	ownCopy := `case "$2" in --property=EnvironmentFiles*) echo "` + h.dir + `/mirror-a.env (ignore_errors=no)" ;; esac`
	must(t, os.WriteFile(h.dir+"/systemctl", []byte(fakeSystemctl+ownCopy), 0o700))
	must(t, h.look())
	wantText(t, h.report().NotRun, "")

	wantText(t, fmt.Sprint(h.take(signed(2, "a, on_change: reload"))), "systemctl revert syncagent-mirror@a")
	wantText(t, h.stopped(), "")
}

func TestPausedServiceHasItsTrialWhenItContinues(t *testing.T) {
	h := newHost(t, "")
	h.setState("incomplete")
	must(t, h.take(signed(1, "a, paused: true")))
	wantText(t, h.settingsOfA(), "paused: true")
	wantText(t, fmt.Sprint(h.take(signed(2, "a"))), "incomplete")
}
