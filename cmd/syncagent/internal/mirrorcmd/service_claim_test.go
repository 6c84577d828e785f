package mirrorcmd

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	apiv1 "syncagent/agent/api/v1"
	"syncagent/agent/services/unit"
	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/internal/sys/safepath"
	"syncagent/internal/text/lazyregexp"
)

// makeService runs `syncagent mirror` while the agent is down.
func makeService(t *testing.T, name, args string) (installed bool, says string) {
	t.Helper()
	var stderr strings.Builder
	words := append([]string{"mirror", "--socket", unit.State + "/none", "--service", name}, strings.Fields(args)...)
	mirrorProgram.Run(t.Context(), words, strings.NewReader(""), io.Discard, &stderr)
	return len(safepath.Existing(unit.Files+"/services/mirror-"+name+".yaml")) > 0, stderr.String()
}

func TestServiceThatWouldHaltAnotherIsNotInstalled(t *testing.T) {
	fakeSystemd(t)
	dir := t.TempDir()
	err := errors.Join(os.MkdirAll(dir+"/ssh/keys", 0o700), os.WriteFile(dir+"/ssh/config", nil, 0o600), os.Symlink(".", dir+"/link"),
		os.WriteFile(unit.Files+"/settings", nil, 0o600))
	if err != nil {
		t.Fatal(err)
	}
	const accepted = "waits for the agent"
	for _, step := range []struct{ name, args, says string }{
		{"keys", "/keys DIR/ssh/keys", accepted},
		{"keys", "/keys DIR/ssh/keys", accepted},
		{"twin", "/keys DIR/ssh/keys", "already has the service"},
		{"outer", "/conf DIR/ssh", "would halt"},
		{"outer", "/conf DIR/link/ssh", "would halt"},
		{"file", "/conf/config DIR/ssh/config --mode both", "would halt"},
		{"file", "/conf/config DIR/ssh/config --swap directory", "would halt"},
		{"file", "/conf/config DIR/ssh/config --mode push --state-dir DIR/ssh/state", "takes its whole directory"},
		{"file", "/conf/settings " + unit.Files + "/settings", "which the agent uses"},
		{"file", "/conf/config DIR/ssh/config", accepted},
		{"beside", "/conf DIR/ssh/key", accepted},
	} {
		installed, says := makeService(t, step.name, strings.ReplaceAll(step.args, "DIR", dir))
		if installed != (step.says == accepted) || !strings.Contains(says, step.says) {
			t.Fatalf("%s: installed %t: %s", step.args, installed, says)
		}
	}
}

func TestOnlyASandboxKeepsAServiceFromAHome(t *testing.T) {
	for shown, allowed := range map[string]bool{
		"ProtectHome=no":        true,
		"ProtectHome=yes":       false,
		"ProtectHome=read-only": false,
		"":                      true,
	} {
		fakeSystemd(t)
		unit.Hidden = lazyregexp.New("^/home/")
		systemctl := filepath.Join(os.Getenv("PATH"), "systemctl")
		if err := os.Remove(systemctl); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(systemctl, []byte("#!/bin/sh\necho "+shown), 0o700); err != nil {
			t.Fatal(err)
		}
		s := unit.Service{Kind: unit.Mirror, Name: "keys"}
		if err := s.CheckVisible(t.Context(), "/home/a/.ssh", true); (err == nil) != allowed {
			t.Errorf("%s: %v", shown, err)
		}
	}
}

func TestServicePrintsTheFailureOfItsFirstCommand(t *testing.T) {
	for name, tc := range map[string]struct {
		result  apiv1.Verdict_Result
		trigger *apiv1.Trigger
		says    string // empty: it waits
	}{
		"running":            {apiv1.Verdict_RESULT_OPEN, &apiv1.Trigger{Pending: true}, ""},
		"an earlier failure": {apiv1.Verdict_RESULT_REFUSED, &apiv1.Trigger{Pending: true}, ""},
		"failed":             {apiv1.Verdict_RESULT_REFUSED, &apiv1.Trigger{Pending: true, Runs: 1, LastExit: new(int32(127)), LastOutput: "typo"}, "typo"},
		"passed":             {apiv1.Verdict_RESULT_PASSED, &apiv1.Trigger{Runs: 1}, "up to date"},
	} {
		var stderr strings.Builder
		m := &apiv1.Mirror{State: "ok", Files: 1, Verdict: &apiv1.Verdict{Result: tc.result}}
		ended, err := noteOutcome(cli.NewEnv(t.Context(), nil, io.Discard, &stderr), &unit.Service{}, m, []*apiv1.Trigger{tc.trigger}, true)
		if ended != (tc.says != "") || !strings.Contains(stderr.String(), tc.says) || (err != nil) != (name == "failed") {
			t.Errorf("%s: %t, %v, %s", name, ended, err, &stderr)
		}
	}
}
