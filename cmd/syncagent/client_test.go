package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"go.yaml.in/yaml/v3"

	"syncagent/internal/test/testkit"
)

const pipelineFile = "../../configs/github-actions.yml"

// TestClient builds the program as it is for macOS, and runs it and the example pipeline against a real agent.
func TestClient(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	client := filepath.Join(dir, "client")
	if out, err := exec.Command("go", "build", "-tags", "client", "-ldflags", "-s -w", "-o", client, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	writeSteps(t, dir)

	t.Run("knows every command", func(t *testing.T) {
		for _, cmd := range program().Root().Commands() {
			out, err := exec.Command(client, cmd.Name(), "--help").CombinedOutput()
			if err != nil && !strings.Contains(string(out), "needs the program for Linux") || strings.Contains(string(out), "Usage: syncagent COMMAND") {
				t.Errorf("%s: %v: %s", cmd.Name(), err, out)
			}
		}
	})
	testscript.Run(t, testscript.Params{
		Dir:                 "testdata/client",
		RequireExplicitExec: true,
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"call": call, "exits": exits, "value": value, "eventually": eventually, "freeport": takePort,
		},
		Setup: func(env *testscript.Env) error {
			env.Values[runnerKey{}] = &runner{}
			env.Setenv("XDG_CONFIG_HOME", env.WorkDir+"/.config")
			env.Setenv("XDG_STATE_HOME", env.WorkDir+"/.state")
			env.Setenv("GORACE", quickExit)
			env.Setenv("SYNCAGENT_TIMEOUT", allowance.String())
			env.Setenv("CLIENT", client)
			env.Setenv("STEPS", dir)
			return nil
		},
	})
}

// writeSteps writes the shell lines of each step of the pipeline to a file with its name.
func writeSteps(t *testing.T, dir string) {
	text, err := os.ReadFile(pipelineFile)
	if err != nil {
		t.Fatal(err)
	}
	var pipeline struct {
		Jobs map[string]struct{ Steps []struct{ Name, Run string } }
	}
	if err := yaml.Unmarshal(text, &pipeline); err != nil {
		t.Fatal(err)
	}
	for _, step := range pipeline.Jobs["fleet"].Steps {
		if step.Run == "" {
			continue
		}
		if err := os.WriteFile(filepath.Join(dir, step.Name), []byte("set -eo pipefail\n"+step.Run), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}

// A change that imports a part of the agent into the client would show only when somebody builds for macOS.
func TestClientForMacOSLinksNoAgent(t *testing.T) {
	t.Parallel()
	list := exec.Command("go", "list", "-deps", ".")
	list.Env = append(os.Environ(), "GOOS=darwin", "GOARCH=arm64", "CGO_ENABLED=0")
	out, err := list.CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for dep := range strings.FieldsSeq(string(out)) {
		switch strings.TrimPrefix(dep, "syncagent/") {
		case "agent/config", "crdtstore", "p2p", "sync/mirror", "sync/trigger", "internal/sys/safepath", "internal/sys/children", "internal/sys/mountpoint", "internal/sys/writing":
			t.Errorf("the client links %s: the file that imports it needs the constraint linux && !client", dep)
		}
	}
}

func TestPipelinePassesActionlint(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("actionlint"); err != nil {
		t.Skip("actionlint is not installed")
	}
	if out, err := exec.Command("actionlint", pipelineFile).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
