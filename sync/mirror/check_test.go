package mirror

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"syncagent/sync/trigger"
)

// shell returns the arguments that run a script.
func shell(script string) []string { return []string{"/bin/sh", "-c", script} }

// expectShown compares the files that a program finds in the root, also through links.
func (b *bench) expectShown(want string) {
	b.t.Helper()
	if got := stateOf(b.dir); got != want {
		b.t.Errorf("the directory shows %s, want %s", got, want)
	}
}

func TestCheckSeesTheWholeAndKeepsTheOldFiles(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	seen := b.dir + ".seen"
	b.opt.Check = shell(`(cd "$SYNCAGENT_STAGED" && find . -type f | sort | xargs grep -H .; cat) > '` + seen + `'; echo some reason >&2; ! grep -rq bad "$SYNCAGENT_STAGED"`)
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
	b.mustOnce()
	b.src.write(put("/p/a", "bad"), put("/p/d/c", "3"), del("/p/d/b"))
	err := b.once()
	if !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "some reason") {
		t.Errorf("error %v", err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "2"})
	b.src.write(put("/p/a", "good"))
	b.mustOnce()
	b.expect(map[string]string{"a": "good", "d/c": "3"})
	if got, _ := os.ReadFile(seen); string(got) != "./a:good\n./d/c:3\n/p/a\n/p/d/b\n/p/d/c\n" {
		t.Errorf("the check saw %q", got)
	}
	b.src.write(put("/p/only", "x"))
	b.mustOnce()
	if got, _ := os.ReadFile(seen); string(got) != "./a:good\n./d/c:3\n./only:x\n/p/only\n" {
		t.Errorf("the check saw %q", got)
	}
	if left, _ := os.ReadDir(b.dir); len(left) != 4 { // a, d, only, the marker
		t.Errorf("left over: %v", left)
	}
}

func TestCheckSeesFilesThatWereThereBefore(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.opt.Check = shell(`cd "$SYNCAGENT_STAGED" && test "$(cat a b c)" = 123`)
		b.opt.Trial = shell("true")
		b.write("a", "1")
		b.write("b", "2")
		b.write("c", "old")
		b.src.write(put("/p/a", "1"), put("/p/b", "2"), put("/p/c", "3"))
		if err := b.once(); err != nil {
			t.Errorf("%s: %v", swap, err)
		}
	}
}

// What a check refused comes before it again together with the next change, which may be what it lacked.
func TestRefusedChangeGoesWithTheNext(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	log := b.dir + ".log"
	b.opt.Check = shell(`cd "$SYNCAGENT_STAGED" && echo $(ls) >> '` + log + `'; test -e a && test -e b`)
	m := b.run()
	b.src.write(put("/p/a", "1"))
	eventually(t, "refused", func() bool { return m.Status().State == StateIncomplete })
	b.src.write(put("/p/b", "2"))
	eventually(t, "both are there", func() bool { return m.Status().State == StateOK && m.Status().Files == 2 })
	if seen, err := os.ReadFile(log); err != nil || strings.Contains("\n"+string(seen), "\nb\n") {
		t.Errorf("the check saw %q, %v", seen, err)
	}
}

func TestCheckInPlaceComesBeforeAllOtherCommands(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		log := b.dir + ".log"
		logs := func(who string) string { return "echo " + who + " $(cat '" + b.path("a") + "') >> '" + log + "'" }
		b.opt.Swap, b.opt.CheckInPlace = swap, true
		b.opt.Check, b.opt.Trial = shell(logs("check")+`; ! grep -q bad "$SYNCAGENT_STAGED/a"`), shell(logs("trial"))
		once := func(changes ...op) error {
			b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: logs("trigger"), Timeout: time.Minute}}})
			b.src.write(changes...)
			m := b.mirror()
			m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
				c.Via = nil // as a daemon, which sees the disk as it is
				return runCommand(ctx, c, stdin, env)
			}
			return m.Once(t.Context())
		}
		if err := once(put("/p/a", "1"), put("/p/b", "2")); err != nil {
			t.Fatal(err)
		}
		if err := once(put("/p/a", "bad"), del("/p/b"), put("/p/c", "3")); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: %v", swap, err)
		}
		b.expectShown("a=1 b=2")
		if err := once(put("/p/a", "4")); err != nil {
			t.Error(err)
		}
		b.expectShown("a=4 c=3")
		if got, _ := os.ReadFile(log); string(got) != "check 1\ntrial 1\ntrigger 1\ncheck bad\ncheck 4\ntrial 4\ntrigger 4\n" {
			t.Errorf("%s: the commands ran so:\n%s", swap, got)
		}
	}
}

func TestCheckInPlaceThatACrashCutOffHasNotPassed(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/a", "1"))
		b.mustOnce()
		b.src.write(put("/p/a", "2"))
		b.opt.Check, b.opt.CheckInPlace = []string{"false"}, true
		m := b.mirror()
		m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result { panic("crash") }
		func() {
			defer func() { _ = recover() }()
			t.Errorf("no crash: %v", m.Once(t.Context()))
		}()
		b.expectShown("a=2")
		if err := b.once(); !errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: %v", swap, err)
		}
		b.expectShown("a=1")
	}
}

func TestMirrorThatStopsDuringACheckInPlaceTakesTheChangeBack(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/a", "1"), put("/p/b", "1"))
		b.mustOnce()
		b.src.write(put("/p/a", "2"), del("/p/b"), put("/p/c", "2"))
		b.opt.Check, b.opt.CheckInPlace = []string{"true"}, true
		ctx, cancel := context.WithCancel(t.Context())
		m := b.mirror()
		m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
			cancel()
			return trigger.Result{}
		}
		if err := m.Once(ctx); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		b.expectShown("a=1 b=1")
		b.mustOnce() // nothing was refused
		b.expectShown("a=2 c=2")
	}
}

func TestFailedTrialBringsEverythingBack(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	log := b.dir + ".log"
	b.opt.Trial = shell(`cat "$SYNCAGENT_DIR/a" >> '` + log + `'; echo broken config >&2; ! grep -rq wrong "$SYNCAGENT_DIR"`) // no hex: the marker has an ID
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"), put("/p/e", "4"))
	b.mustOnce()
	b.write("foreign", "F")
	m := b.run()
	eventually(t, "start", func() bool { return m.Status().State == StateOK })
	old := map[string]string{"a": "1", "d/b": "2", "e": "4", "foreign": "F"}
	b.src.write(put("/p/a", "wrong"), del("/p/d/b"), put("/p/new/dir/x", "5"), put("/p/foreign", "ours"), del("/p/e"), put("/p/e/below", "6"))
	eventually(t, "rolled back", func() bool {
		s := m.Status()
		return s.State == StateIncomplete && strings.Contains(s.LastError, "rolled back") && s.LastOutput == "broken config"
	})
	b.expect(old)
	if got, _ := os.ReadFile(log); string(got) != "1wrong1" {
		t.Errorf("the command ran for %q, want it once for each state", got)
	}
	b.src.write(put("/p/a", "good"))
	eventually(t, "all of it, with the next change", func() bool { return m.Status().State == StateOK })
	if said := m.Status().LastOutput; !strings.Contains(said, "a change was refused") || !strings.HasSuffix(said, "broken config") {
		t.Errorf("why the change was refused is gone: %q", said)
	}
	b.expect(map[string]string{"a": "good", "new/dir/x": "5", "foreign": "ours", "e/below": "6"})
}

// A command that fails on the old files as well says nothing about the new ones: the service may not be up yet.
func TestTrialIsRepeatedWhenTheOldFilesFailToo(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/a", "old"))
		b.mustOnce()
		up := b.dir + ".up"
		b.opt.Trial = shell("test -e '" + up + "'")
		m := b.run()
		b.src.write(put("/p/a", "new"))
		eventually(t, "rolled back", func() bool { return strings.Contains(m.Status().LastError, "rolled back") })
		if err := os.WriteFile(up, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the new file", func() bool { got, _ := os.ReadFile(b.path("a")); return string(got) == "new" })
	}
}

func TestTrialThatACrashCutOffIsFinished(t *testing.T) {
	t.Parallel()
	for script, want := range map[string]map[string]string{
		"true":                                 {"a": "2", "n": "3"},
		`test "$(cat "$SYNCAGENT_DIR/a")" = 1`: {"a": "1"},
	} {
		b := newBench(t)
		b.src.write(put("/p/a", "1"))
		b.mustOnce()
		b.src.write(put("/p/a", "2"), put("/p/n", "3"))
		b.opt.Trial = shell("sleep 100")
		ctx, cancel := context.WithTimeout(context.Background(), 300*time.Millisecond)
		if err := b.mirror().Once(ctx); err == nil {
			t.Fatal("the trial was not cut off")
		}
		cancel()
		b.opt.Trial = shell(script)
		err := b.once()
		if (err != nil) != (script != "true") {
			t.Errorf("%s: %v", script, err)
		}
		b.expect(want)
		b.opt.Trial = shell("true")
		b.mustOnce()
		b.expect(map[string]string{"a": "2", "n": "3"})
	}
}

func TestTrialAfterACrashDoesNotJudgeAnEdit(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "good"))
	b.mustOnce()
	b.src.write(put("/p/a", "bad"))
	b.opt.Trial = shell(`! grep -q bad "$SYNCAGENT_DIR/a"`)
	ctx, cancel := context.WithCancel(t.Context())
	m := b.mirror()
	m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
		cancel()
		return trigger.Result{}
	}
	if err := m.Once(ctx); !errors.Is(err, context.Canceled) {
		t.Fatal(err)
	}
	b.write("a", "edited")
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	b.expectShown("a=good")
}

func TestGuardedMirrorPassesTheModel(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check, b.opt.Trial = shell("true"), shell("true")
	b.src.write(put("/p/a", "1"), put("/p/b/c", "2"))
	b.mustOnce()
	b.src.write(del("/p/a"), put("/p/a/x/y", "3"), del("/p/b/c"), put("/p/b", "4"))
	b.mustOnce()
	b.expect(map[string]string{"a/x/y": "3", "b": "4"})
}
