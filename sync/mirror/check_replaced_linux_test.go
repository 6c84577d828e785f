package mirror

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// disturbed returns a mirror whose check, in its first runs, waits until a script has run in the directory, outside the view.
func (b *bench) disturbed(check, script string, runs int) *Mirror {
	pipes := b.t.TempDir()
	open := func(name string) *os.File {
		must(b.t, unix.Mkfifo(pipes+name, 0o600))
		f, err := os.OpenFile(pipes+name, os.O_RDWR, 0)
		must(b.t, err)
		return f
	}
	started, resume := open("/started"), open("/resume")
	var editor sync.WaitGroup
	editor.Go(func() {
		for run := 0; ; run++ {
			if _, err := started.Read(make([]byte, 1)); err != nil {
				return
			}
			if run < runs {
				if out, err := exec.Command("sh", "-ec", `cd "$0"; `+script, b.dir).CombinedOutput(); err != nil {
					b.t.Errorf("%s: %v: %s", script, err, out)
				}
			}
			_, _ = resume.WriteString("\n") // after an error the check times out
		}
	})
	b.t.Cleanup(func() {
		must(b.t, started.Close(), resume.Close())
		editor.Wait()
	})
	// A check that names both its directory and the variable would get no view.
	b.opt.Check = shell("cd '" + pipes + `' && echo > started && read line < resume && cd "$(printenv SYNCAGENT_"DIR")" && ` + check)
	return b.mirror()
}

func TestFileReplacedDuringItsCheckIsCheckedAgain(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		file, script, more string
		swap               Swap
	}{
		"replaced":           {file: "a", script: "sed -i s/1/2/ a"},
		"removed":            {file: "a", script: "rm a"},
		"by the same inode":  {file: "a", script: "ln a b; rm a; mv b a"},
		"with its directory": {file: "d/a", script: "mv d old; cp -r old d"},
		"with real names":    {file: "a", script: "sed -i s/1/2/ a", more: " # $SYNCAGENT_STAGED"},
		"the link of a swap": {file: "a", script: "sed -i s/1/2/ a", swap: SwapDirectory},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			b.opt.Swap, b.opt.Check = c.swap, nil
			b.src.write(put("/p/d/a", "1"))
			b.mustOnce()
			b.src.write(put("/p/"+c.file, "bad line"))
			err := b.disturbed("! grep bad "+c.file+c.more, c.script, 1).Once(t.Context())
			if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "bad line") {
				t.Errorf("the check has not refused the value: %v", err)
			}
		})
	}
}

func TestGoodChangePassesADisturbedCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check, script string
		runs          int
	}{
		"replaced once":   {"grep good a", "sed -i s/1/2/ a", 1},
		"edited in place": {"grep good a", "echo >> a", 1},
		"another file":    {"grep good a", "touch b; mv b c; rm c", 2},
		"without a view":  {`! cmp "$SYNCAGENT_STAGED/a" "$SYNCAGENT_DIR/a"`, "sed -i s/1/2/ a", 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			b.src.write(put("/p/a", "good"))
			must(t, b.disturbed(c.check, c.script, c.runs).Once(t.Context()))
			b.expect(map[string]string{"a": "good"})
		})
	}
}

func TestSecondReplacementRefusesTheChangeUntilTheRetry(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	b.src.write(put("/p/a", "good"))
	err := b.disturbed("true", "sed -i s/x/y/ a", 2).Once(t.Context())
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), b.path("a")+" was replaced") {
		t.Error(err)
	}
	b.expect(map[string]string{"a": "1"})
	b.mustOnce()
	b.expect(map[string]string{"a": "good"})
}

// The view of a removed file needs an overlay, which not every host has.
func TestReplacementRefusesTheChangeIfNoSecondViewCanBeMade(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	b.src.write(put("/p/a", "2"))
	m := b.mirror()
	withoutSandbox(m)
	later := m.run
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		if os.Remove(b.path("a")) == nil {
			return trigger.Result{}
		}
		return later(ctx, c, stdin, env)
	}
	if err := m.Once(t.Context()); err == nil || !strings.Contains(err.Error(), "was replaced") {
		t.Error(err)
	}
}

func TestReplacementThatSpoilsAMountGetsAnotherView(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	b.opt.Swap = SwapDirectory
	b.opt.Check = shell("ls " + stagedUnnamed) // so it does not run again in place
	b.mustOnce()
	b.src.write(put("/p/a", "2"))
	m := b.mirror()
	withoutSandbox(m)
	spoilt := m.run
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		if len(c.Via) == 0 {
			t.Error("the check runs without a view")
		} else if os.Remove(b.path("a")) == nil {
			return spoilt(ctx, c, stdin, env)
		}
		return runCommand(ctx, c, stdin, env)
	}
	must(t, m.Once(t.Context()))
}

// neverViewed returns a mirror that gets no view, and whose file is moved away and back during each attempt.
func (b *bench) neverViewed(why error) *Mirror {
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.src.write(put("/p/a", "2"))
	b.opt.Check = []string{"true"}
	m := b.mirror()
	m.run = func(_ context.Context, c trigger.Command, _ []byte, _ []string) trigger.Result {
		if len(c.Via) == 0 {
			return trigger.Result{}
		}
		must(b.t, os.Rename(b.path("a"), b.path("b")), os.Rename(b.path("b"), b.path("a")))
		return trigger.Result{Exit: sandbox.ExitFailed, Output: []byte(c.Via[1] + why.Error()), Err: why}
	}
	return m
}

func TestReplacementsThatSpoilEveryMountRefuseTheChange(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	err := b.neverViewed(unix.ENOENT).Once(t.Context())
	if err == nil || !strings.Contains(err.Error(), b.path("a")+" was replaced") {
		t.Error(err)
	}
	b.expect(map[string]string{"a": "1"})
}

func TestReplacementsRefuseNothingOnAHostWithoutNamespaces(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	err := b.neverViewed(&os.PathError{Op: "fork/exec", Err: unix.EPERM}).Once(t.Context())
	if err != nil && strings.Contains(err.Error(), "was replaced") {
		t.Error(err)
	}
	b.expect(map[string]string{"a": "2"})
}
