package test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestCIDoesNotPassAPartThatItCouldNotRun(t *testing.T) {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Skip("bash is not installed")
	}
	cmd := exec.Command("bash", "../.ci/run", "release")
	cmd.Env = append(os.Environ(), "GIT_DIR="+t.TempDir()) // as a source without history
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != 3 || !strings.Contains(string(out), "0 passed, 0 failed, 1 not run") {
		t.Errorf("%v:\n%s", err, out)
	}
}

func TestWorkflowsPassActionlint(t *testing.T) {
	files, err := filepath.Glob("../.github/workflows/*.yml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no workflows: %v", err)
	}
	if _, err := exec.LookPath("actionlint"); err != nil {
		t.Skip("actionlint is not installed")
	}
	if out, err := exec.Command("actionlint", files...).CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}
