package main

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"syncagent/cmd/syncagent/internal/cli"
	"syncagent/cmd/syncagent/internal/commands"
)

// builtFor runs a command line, and returns the names of the top-level commands that were built for it.
func builtFor(t *testing.T, args ...string) (names []string) {
	t.Helper()
	p := cli.Program{AddCommands: func(env *cli.Env, root *cobra.Command) {
		commands.Add(env, root)
		for _, cmd := range root.Commands() {
			names = append(names, cmd.Name())
		}
	}}
	var stderr strings.Builder
	if code := p.Run(t.Context(), args, nil, io.Discard, &stderr); code != cli.ExitOK {
		t.Fatalf("%q: exit code %d: %s", args, code, &stderr)
	}
	return names
}

func TestOnlyTheCommandThatRunsIsBuilt(t *testing.T) {
	for _, cmd := range program().Root().Commands() {
		name := cmd.Name()
		if name == "help" {
			continue
		}
		if got := builtFor(t, "--timeout", "1s", name, "--help"); !slices.Equal(got, []string{name}) {
			t.Errorf("%s builds %q; does commands.Add have it under its name?", name, got)
		}
	}
}

func TestVariableOfItsOwnFlagBuildsNoOtherCommand(t *testing.T) {
	t.Setenv("SYNCAGENT_TIMEOUT", "1s")
	if got := builtFor(t, "version"); len(got) != 1 {
		t.Errorf("version builds %q", got)
	}
}

func TestHelpKnowsAllCommandsWhicheverTheLineNames(t *testing.T) {
	for _, args := range [][]string{{"help", "get"}, {"--socket", "get", "--help"}, {cobra.ShellCompRequestCmd, "restore"}} {
		if got := builtFor(t, args...); !slices.Contains(got, "put") {
			t.Errorf("%q builds only %q", args, got)
		}
	}
}

// Every command pays for the initialisation of all packages with time, and every service with memory.
func TestInitialisationAllocatesLittle(t *testing.T) {
	if hasRaceDetector() {
		t.Skip("with the race detector, the packages allocate far more")
	}
	const budget = 2100 << 10
	cmd := exec.Command("syncagent", "version") // testscript has put it into PATH
	cmd.Env = append(os.Environ(), "GODEBUG=inittrace=1")
	trace, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, trace)
	}
	type cost struct {
		path  string
		bytes int
	}
	var costs []cost
	total := 0
	for line := range strings.Lines(string(trace)) {
		var c cost
		var at, took float64
		if _, err := fmt.Sscanf(line, "init %s @%f ms, %f ms clock, %d bytes", &c.path, &at, &took, &c.bytes); err == nil {
			costs = append(costs, c)
			total += c.bytes
		}
	}
	if len(costs) < 10 {
		t.Fatalf("the runtime's trace has another form:\n%s", trace)
	}
	if total > budget {
		slices.SortFunc(costs, func(a, b cost) int { return cmp.Compare(b.bytes, a.bytes) })
		t.Errorf("packages allocate %d bytes before main, want at most %d; make new work lazy. The largest: %v", total, budget, costs[:10])
	}
}
