package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"syncagent/internal/text/usertext"
	"syncagent/test/process"
)

// long keeps the test binary as the program that scripts run as a process, so that agents have the race detector if the
// tests have it.
var long = flag.Bool("long", false, "do not build the program: run the test binary in its place, with the race detector if it has it")

// built replaces the program that testscript put into PATH, a copy of the test binary, by one as users have it. The scripts
// start hundreds of processes, and with the race detector each costs three times as much. Without it, the quick tests keep the
// copy, since linking the program would be a fifth of their time.
var built = sync.OnceValue(func() error {
	if *long || (testing.Short() && !hasRaceDetector()) {
		return nil
	}
	file, err := exec.LookPath("syncagent")
	if err == nil {
		_, err = process.Build(filepath.Dir(file), "")
	}
	return err
})

func hasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

// quickExit keeps programs with the race detector from sleeping for a second before they exit.
const quickExit = "atexit_sleep_ms=0"

func TestMain(m *testing.M) {
	if filepath.Ext(os.Args[0]) == ".test" { // as a command of a script, it keeps the umask that the script chose
		syscall.Umask(0o022) // many users have 002, and triggers that a group may write are refused
	}
	_ = os.Setenv("GORACE", quickExit) // for the commands that tests run
	testscript.Main(m, map[string]func(){"syncagent": main, "runner": runnerMain, "withoutfamily": withoutFamily})
}

// TestScripts runs testdata/script/*.txtar, which describe the behaviour of the command line.
func TestScripts(t *testing.T) {
	if err := built(); err != nil {
		t.Fatal(err)
	}
	scripts, err := filepath.Abs("testdata/script")
	if err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Dir:                 scripts,
		RequireExplicitExec: true,
		RequireUniqueNames:  true,
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"call":      call,
			"exits":     exits,
			"isjson":    isJSON,
			"mode":      mode,
			"fakeagent": fakeAgentCmd,
			"badname":   badName, "manyfiles": manyFiles, "mkfifo": mkfifo, "deepfiles": deepFiles, "value": value, "jsonvalue": jsonValue, "watchuntil": watchUntil, "finish": finish,
			"bigfile":    bigFile,
			"eventually": eventually,
			"await":      await,
			"freeport":   takePort,
			"exchange":   exchange,
			"example":    example,
		},
		Setup: func(env *testscript.Env) error {
			env.Values[runnerKey{}] = &runner{}
			env.Values[typedKey{}] = map[string]int{}
			// A script sees no configuration of the machine it runs on.
			env.Setenv("XDG_CONFIG_HOME", env.WorkDir+"/.config")
			env.Setenv("XDG_STATE_HOME", env.WorkDir+"/.state")
			env.Setenv("GORACE", quickExit)
			env.Setenv("CONFIGS", filepath.Join(scripts, "../../../../configs"))
			env.Setenv("SYNCAGENT_TIMEOUT", allowance.String())
			return nil
		},
	})
}

func TestNearest(t *testing.T) {
	words := []string{"put", "get", "ls", "rm", "count", "batch", "watch", "mirror", "status", "config"}
	for in, want := range map[string]string{
		"pu": "put", "ptu": "put", "wach": "watch", "conut": "count", "stat": "status", "zzzz": "", "mirorr": "mirror",
		"configuration": "", "": "",
	} {
		if got := usertext.Nearest(in, words); got != want {
			t.Errorf("usertext.Nearest(%q) = %q, want %q", in, got, want)
		}
	}
}
