package sandbox

import (
	"os"
	"os/exec"
	"strings"
	"testing"
)

// Package launcher says why this holds. One import such as strings or fmt there would triple the cost of each run of a check.
func TestLauncherRunsBeforeMostPackagesAreInitialised(t *testing.T) {
	trace := func(args ...string) string {
		cmd := exec.Command(Launcher()[0], args...)
		cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
		out, _ := cmd.CombinedOutput() // the launcher fails without an input
		return string(out)
	}
	const gate = "init unicode @"
	if whole := trace("-test.run=^$"); !strings.Contains(whole, gate) {
		t.Fatalf("no package waits for unicode any more:\n%s", whole)
	}
	launched := trace(Launcher()[1], "true")
	if strings.Contains(launched, gate) || !strings.HasSuffix(launched, Launcher()[1]+"EOF") {
		t.Errorf("the launcher has not run first:\n%s", launched)
	}
}
