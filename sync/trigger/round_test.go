package trigger

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// inRound starts runners that share a round. OUT in commands is a file, which is returned.
func inRound(t *testing.T, specs ...Spec) (runners []*Runner, out string) {
	t.Helper()
	out = filepath.Join(t.TempDir(), "out")
	round := NewRound()
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	for i, s := range specs {
		s.Name, s.Path, s.Timeout = "t", "/", time.Minute
		s.Command = strings.ReplaceAll(s.Command, "OUT", out)
		o := quick
		o.Round, o.Specs, o.Dir = round, []Spec{s}, "/"+string(rune('a'+i))
		r := New(o)
		runners = append(runners, r)
		go func() { ended <- r.Run(ctx, nil) }()
	}
	t.Cleanup(func() {
		cancel()
		for range runners {
			<-ended
		}
	})
	return runners, out
}

func runsOf(r *Runner) int { return r.Status()[0].Runs }

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func until(t *testing.T, what string, ok func() bool) {
	t.Helper()
	(&bench{t: t, r: New(Options{})}).eventually(what, ok)
}

// The command of the first mirror waits until the second one has the same state of the store, and then runs once for both.
func TestCommandRunsOnceWhenAllMirrorsAreComplete(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		reload := Spec{Command: "cat >> OUT; echo ran >> OUT"}
		r, out := inRound(t, reload, reload)
		for _, one := range r {
			one.Complete(4)
		}
		r[0].Changing(t.Context())
		r[0].Notify(1, changes("/p/a"))
		r[0].Complete(5)
		time.Sleep(othersWait / 2) // it is due long before
		if n := runsOf(r[0]); n > 0 {
			t.Fatal("it ran before the files of the other mirror were there")
		}
		r[1].Changing(t.Context())
		r[1].Notify(1, changes("/p/b"))
		r[1].Complete(5)
		until(t, "a run for both", func() bool { return runsOf(r[0]) == 1 && runsOf(r[1]) == 1 })
		if got := read(t, out); got != "/p/a\n/p/b\nran\n" {
			t.Errorf("got %q", got)
		}
	})
}

// A command that reads which mirror it runs for runs for each, also if a script does so.
func TestCommandThatAsksForItsMirrorRunsForEach(t *testing.T) {
	script := filepath.Join(t.TempDir(), "copy")
	if err := os.WriteFile(script, []byte("#!/bin/sh\necho $SYNCAGENT_DIR >> $1\n"), 0o700); err != nil { //nolint:gosec // it is run
		t.Fatal(err)
	}
	t.Parallel() // only now: the child of another test could inherit the open script, which then cannot be run
	for _, command := range []string{"echo $SYNCAGENT_DIR >> OUT", script + " OUT", "sh " + script + " OUT"} {
		r, out := inRound(t, Spec{Command: command}, Spec{Command: command})
		for _, one := range r {
			one.Notify(1, changes("/p/a"))
		}
		until(t, "two runs", func() bool { return runsOf(r[0]) == 1 && runsOf(r[1]) == 1 })
		if got := read(t, out); got != "/a\n/b\n" && got != "/b\n/a\n" {
			t.Errorf("%s: got %q", command, got)
		}
	}
}

func TestScriptThatSetsAVariableDoesNotReadThatOfItsMirror(t *testing.T) {
	for script, reads := range map[string]bool{
		`cat $FILE`:                           true,
		`FILE=a; cat $FILE`:                   false,
		`while read FILE; do cat $FILE; done`: false,
		`ls | while IFS= read -r -d '' FILE; do cat "$FILE"`: false,
		"#!/bin/sh\n  read -r n FILE rest\ncat ${FILE}":      false,
		`for DIR in a b; do ls $DIR; done`:                   false,
		`for f in $DIR/*; do cat $f; done`:                   true,
		`read FILES; cat $FILE`:                              true,
		`cat $FILE || echo cannot read FILE`:                 true,
		"# first; read FILE\ncat $FILE":                      true,
		`while read FILE; do cp $FILE $DIR/copy; done`:       true,
	} {
		if got := readsPaths(script); got != reads {
			t.Errorf("%q: got %v", script, got)
		}
	}
}

func TestBytesOfAProgramAreNotSearched(t *testing.T) {
	t.Parallel()
	program := filepath.Join(t.TempDir(), "program")
	if err := os.WriteFile(program, []byte("\x7fELF\x00SYNCAGENT_DIR"), 0o700); err != nil {
		t.Fatal(err)
	}
	if (Command{Args: []string{program}}).readsMirrorVariables() {
		t.Error("a word in a compiled program counts")
	}
}

// A mirror that hangs holds up the first command only, and one that has failed holds up none.
func TestNobodyWaitsLongForAMirror(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		round := NewRound()
		hangs := New(Options{Round: round})
		hangs.Changing(t.Context())
		r := New(Options{Round: round, Specs: []Spec{{Name: "t", Path: "/", Command: "true"}}})
		run := func() time.Duration {
			began := time.Now()
			all, end := round.start(t.Context(), r.triggers[0], 0)
			if len(all) != 1 {
				t.Fatal("it does not start")
			}
			end()
			return time.Since(began)
		}
		if took := run(); took != othersWait {
			t.Errorf("the first waits %s", took)
		}
		if took := run(); took != 0 {
			t.Errorf("the second waits %s", took)
		}
		hangs.Changing(t.Context())
		hangs.Ignore()
		if took := run(); took != 0 {
			t.Errorf("it waits %s for a mirror that failed", took)
		}
	})
}

// Files wait for a command that has just started, but not long.
func TestFilesStayWhileACommandBegins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		round := NewRound()
		r := New(Options{Round: round, Specs: []Spec{{Name: "t", Path: "/", Command: "true"}}})
		_, end := round.start(t.Context(), r.triggers[0], 0)
		began := time.Now()
		go func() { time.Sleep(time.Second); end() }()
		r.Changing(t.Context())
		if took := time.Since(began); took != time.Second {
			t.Errorf("they wait %s for a command that takes a second", took)
		}
		r.Complete(1)
		_, end = round.start(t.Context(), r.triggers[0], 0)
		began = time.Now()
		r.Changing(t.Context())
		if took := time.Since(began); took != filesWait {
			t.Errorf("they wait %s for a command that takes longer", took)
		}
		end()
	})
}

// Mirrors that try their changes share a run, and its outcome.
func TestTrialsShareARun(t *testing.T) {
	t.Parallel()
	round := NewRound()
	r := []*Runner{New(Options{Round: round}), New(Options{Round: round})}
	runs := make(chan string, 2)
	run := func(_ context.Context, _ Command, stdin []byte, _ []string) Result {
		runs <- string(stdin)
		return Result{Exit: 3, Err: os.ErrInvalid}
	}
	r[0].Changing(t.Context())
	r[1].Changing(t.Context())
	results := make(chan Result)
	for i, path := range []string{"/p/a", "/p/b"} {
		go func() { results <- r[i].Try(t.Context(), Command{Args: []string{"x"}}, run, changes(path)) }()
	}
	for range r {
		if got := <-results; got.Exit != 3 {
			t.Errorf("outcome %+v", got)
		}
	}
	if got := <-runs; got != "/p/a\n/p/b\n" || len(runs) > 0 {
		t.Errorf("the run is told %q, and there are %d more", got, len(runs))
	}
}
