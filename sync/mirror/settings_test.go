package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"syncagent/internal/conflict"
	"syncagent/internal/progress"
	"syncagent/internal/restartlock"
	"syncagent/sync/trigger"
)

// tryOut runs the mirror with its settings on trial until it has a verdict.
func (b *bench) tryOut(load bool) (t SettingsTrial) {
	b.t.Helper()
	state := StateDir(b.state)
	if err := state.Save(load); err != nil {
		b.t.Fatal(err)
	}
	return b.awaitVerdict()
}

func (b *bench) awaitVerdict() (t SettingsTrial) {
	b.t.Helper()
	defer b.start(b.mirror())()
	eventually(b.t, "a verdict on the settings", func() bool {
		t, _ = StateDir(b.state).Trial()
		return t.Verdict.Result == progress.ResultPassed || t.Verdict.Result == progress.ResultRefused
	})
	return t
}

// everything describes all below the test's directories except the savepoint: kinds, modes, contents and the targets of links.
func (b *bench) everything() map[string]string {
	b.t.Helper()
	all := b.everythingIn(filepath.Dir(b.state))
	maps.Copy(all, b.everythingIn(filepath.Dir(b.dir)))
	return all
}

func (b *bench) everythingIn(top string) map[string]string {
	b.t.Helper()
	all := map[string]string{}
	err := filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		if err != nil || path == b.state {
			return err
		}
		if d.Name() == ".savepoint" {
			return fs.SkipDir
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		content, _ := os.Readlink(path)
		if info.Mode().IsRegular() {
			text, _ := os.ReadFile(path)
			content = string(text)
		}
		all[strings.TrimPrefix(path, top)] = fmt.Sprint(info.Mode(), content)
		return nil
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return all
}

func TestRestoreLeavesNoTraceOfATrial(t *testing.T) {
	t.Parallel()
	plain, swap := func(*bench) {}, func(b *bench) { b.opt.Swap = SwapDirectory }
	for name, tc := range map[string]struct{ before, tried func(*bench) }{
		"files of others":      {nil, func(b *bench) { b.write("a", "theirs"); b.write("d/b", "new"); b.write("other", "stays") }},
		"a single file":        {nil, func(b *bench) { b.write("a", "theirs"); b.opt.File = "a" }},
		"a new swap":           {nil, swap},
		"another mode":         {plain, func(b *bench) { b.opt.FileMode = 0o600 }},
		"into a swap":          {plain, swap},
		"out of a swap":        {swap, func(b *bench) { b.opt.Swap = SwapFiles }},
		"the next generation":  {swap, plain},
		"with its own backups": {plain, func(b *bench) { b.opt.Trial = []string{"true"} }},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.src.write(put("/p/a", "old"), put("/p/d/b", "old"), put("/p/gone/c", "old"))
			if tc.before != nil {
				tc.before(b)
				b.mustOnce()
			}
			must(t, os.MkdirAll(b.dir, 0o755)) // it would stay
			tc.tried(b)
			want := b.everything()
			b.src.write(put("/p/a", "new"), put("/p/d/b", "new"), put("/p/e/f", "new"), del("/p/gone/c"))
			if got := b.tryOut(false); got.Verdict.Result != progress.ResultPassed {
				t.Fatalf("%+v", got)
			}
			for _, changed := range []bool{true, false} { // a crash may repeat it
				r, err := StateDir(b.state).Restore()
				copiesAgain := !changed && stateIsApart() // only a hard link shows that a file is back
				if err != nil || len(r.Left) > 0 || (r.Changed != changed && !copiesAgain) {
					t.Errorf("%+v, %v", r, err)
				}
				if got := b.everything(); !maps.Equal(got, want) {
					t.Errorf("\n got %s\nwant %s", show(got), show(want))
				}
			}
		})
	}
}

func TestRestoreLosesNoEdit(t *testing.T) {
	t.Parallel()
	for inPlace, want := range map[bool]struct {
		files map[string]string
		aside string
	}{
		true:  {map[string]string{"a": "edit of a", "b": "old", "d/new": "edit of new"}, "old;"},
		false: {map[string]string{"a": "old", "b": "old"}, "edit of a;edit of new;"},
	} {
		b := newBench(t)
		b.src.write(put("/p/a", "old"), put("/p/b", "old"))
		b.mustOnce()
		b.src.write(put("/p/a", "new"), put("/p/b", "new"), put("/p/c", "new"), put("/p/d/new", "new"))
		b.tryOut(false)
		b.write("a", "edit of a")
		b.write("d/new", "edit of new")
		state, aside := StateDir(b.state), ""
		var all []string
		for range 2 { // a crash may repeat it
			names, err := state.KeepEdits(inPlace)
			_, failed := state.Restore()
			if err := errors.Join(err, failed); err != nil {
				t.Fatal(err)
			}
			all = append(all, names...)
		}
		if err := state.DropSavepoint(); err != nil {
			t.Fatal(err)
		}
		for _, name := range all {
			text, _ := os.ReadFile(name)
			aside += string(text) + ";"
		}
		if aside != want.aside {
			t.Errorf("in place: %t; set aside: %q", inPlace, aside)
		}
		b.expect(want.files)
	}
}

// A trial may fail every minute, so it must leave nothing behind.
func TestRestoreLeavesNoCopyOfAFileThatItBringsBack(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("a", "of a package")
	b.src.write(put("/p/a", "new"))
	b.tryOut(false)
	b.expect(map[string]string{"a": "new"})
	state := StateDir(b.state)
	_, err := state.KeepEdits(true)
	must(t, err)
	_, err = state.Restore()
	must(t, err)
	b.expect(map[string]string{"a": "of a package"})
	if left, _ := filepath.Glob(filepath.Join(b.state, "*.replaced-*")); len(left) > 0 {
		t.Errorf("left behind: %s", left)
	}
}

func TestRestoreKeepsTheLoserOfAConflict(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.Conflicts = func(_ context.Context, r conflict.Request) ([]conflict.Conflict, error) { return r.Found, nil }
	b.write("a", "old")
	b.push()
	state := StateDir(b.state)
	must(t, state.Save(false))
	b.write("a", "loser")
	earlier := time.Now().Add(-time.Hour)
	must(t, os.Chtimes(b.path("a"), earlier, earlier))
	b.src.write(put("/p/a", "winner"))
	b.push()
	kept, _ := filepath.Glob(filepath.Join(b.state, "*.replaced-*", "a"))
	if len(kept) == 0 {
		t.Fatalf("no loser is kept: %s", show(b.everything()))
	}
	_, err := state.KeepEdits(true)
	must(t, err)
	_, err = state.Restore()
	must(t, err)
	if text, err := os.ReadFile(kept[0]); string(text) != "loser" {
		t.Errorf("the loser is gone: %v", err)
	}
}

func TestNewCommandRunsWithoutFiles(t *testing.T) {
	t.Parallel()
	triggers := func(command string) *trigger.Runner {
		return trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: command, Timeout: time.Minute}}})
	}
	for name, tc := range map[string]struct {
		set  func(*Options)
		want progress.Result
	}{
		"a broken command":      {func(o *Options) { o.Trial = shell("false") }, progress.ResultRefused},
		"a broken trigger":      {func(o *Options) { o.Triggers, o.Check = triggers("false"), shell("true") }, progress.ResultRefused},
		"a good command":        {func(o *Options) { o.Trial, o.Probe = shell("true"), shell("false") }, progress.ResultPassed},
		"a good trigger":        {func(o *Options) { o.Triggers = triggers("true") }, progress.ResultPassed},
		"a mistyped check":      {func(o *Options) { o.Trial, o.Check = shell("true"), shell("no-such-check") }, progress.ResultRefused},
		"the check wants files": {func(o *Options) { o.Trial, o.Check = shell("false"), shell("false") }, progress.ResultPassed},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			tc.set(&b.opt)
			if got := b.tryOut(true); got.Verdict.Result != tc.want {
				t.Errorf("%+v", got)
			}
		})
	}
}

func TestSettingsAreTestedOnFilesInPlace(t *testing.T) {
	t.Parallel()
	failing := shell("echo secret; exit 3")
	triggers := func(command string) *trigger.Runner {
		return trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: command, Timeout: time.Minute}}, Splay: time.Hour})
	}
	for name, tc := range map[string]struct {
		set  func(*Options)
		load bool
		says string // empty: a pass
	}{
		"check":           {func(o *Options) { o.Check = failing }, false, "its check fails"},
		"probe":           {func(o *Options) { o.Probe, o.Hold = failing, time.Millisecond }, false, "its probe fails"},
		"new command":     {func(o *Options) { o.Trial = failing }, true, "its command fails"},
		"same command":    {func(o *Options) { o.Trial = failing }, false, ""},
		"new trigger":     {func(o *Options) { o.Triggers = triggers(failing[2]) }, true, "its command fails"},
		"without a splay": {func(o *Options) { o.Triggers = triggers("true") }, true, ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.src.write(put("/p/a", "1"))
			b.mustOnce()
			b.failFast()
			tc.set(&b.opt)
			got := b.tryOut(tc.load)
			refused := got.Verdict.Result == progress.ResultRefused
			if refused != (tc.says != "") || !strings.HasPrefix(got.Verdict.Why, tc.says) || strings.Contains(got.Verdict.Why, "secret") {
				t.Errorf("%+v", got)
			}
			if refused && !strings.Contains(got.Detail, "secret") {
				t.Errorf("the output is lost: %+v", got)
			}
		})
	}
}

func TestOwedTriggerBecomesTheCommand(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.opt.Probe = nil
	s.reloadByTrigger("false")
	if s.once() == nil {
		t.Fatal("the trigger has succeeded")
	}
	s.opt.Triggers, s.opt.Trial = nil, shell(s.reload)
	if got := s.tryOut(false); got.Verdict.Result != progress.ResultPassed || !s.serves("200") {
		t.Errorf("the run is forgotten: %+v", got)
	}
}

func TestEarlierRefusalIsNoFaultOfTheSettings(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	loaded := b.dir + ".loaded"
	b.opt.Trial = shell("cat '" + b.path("a") + "' >> '" + loaded + "'; ! grep bad '" + b.path("a") + "'")
	b.src.write(put("/p/a", "good "))
	b.mustOnce()
	b.src.write(put("/p/a", "bad "))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Fatal(err)
	}
	got := b.tryOut(false)
	if text, _ := os.ReadFile(loaded); got.Verdict.Result != progress.ResultPassed || string(text) != "good bad good " {
		t.Errorf("%+v; loaded: %s", got, text)
	}

	b.src.write(put("/p/a", "bad, too"))
	if err := StateDir(b.state).DropSavepoint(); err != nil {
		t.Fatal(err)
	}
	if got := b.tryOut(false); got.Verdict.Result != progress.ResultRefused {
		t.Errorf("%+v", got)
	}
}

func TestLeftoversWithATTLGoAndComeBack(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/a", "1"), put("/p/token", "2").until(time.Now().Add(time.Hour)))
		b.mustOnce()
		before, state := b.everything(), StateDir(b.state)
		if err := errors.Join(state.Save(false), state.RemoveLeftovers(func(_ string, expires bool) bool { return expires })); err != nil {
			t.Fatal(err)
		}
		b.expectShown("a=1")
		if _, err := os.Lstat(b.path("token")); err == nil {
			t.Errorf("%s: its name stays", swap)
		}
		if _, err := state.Restore(); err != nil || !maps.Equal(b.everything(), before) {
			t.Errorf("%s: %v\n got %s\nwant %s", swap, err, show(b.everything()), show(before))
		}
	}
}

func TestReleasedDirectoryTakesAnotherPrefix(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "p"), put("/p/b", "p"), put("/q/a", "q"))
	b.mustOnce()
	before, state := b.everything(), StateDir(b.state)
	if err := errors.Join(state.Save(true), state.Release(b.dir, false)); err != nil {
		t.Fatal(err)
	}
	b.opt.Prefix = "/q"
	b.awaitVerdict()
	b.expect(map[string]string{"a": "q", "b": "p"})
	if _, err := state.Restore(); err != nil || !maps.Equal(b.everything(), before) {
		t.Errorf("%v\n got %s\nwant %s", err, show(b.everything()), show(before))
	}
}

// withLock has the mirror hold a restart lock.
func (b *bench) withLock() {
	b.opt.MayRun, b.opt.Grant = func() bool { return true }, func() string { return "grant" }
}

func TestG17_CheckThatFailsUnderTheLockRefusesATrial(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.withLock()
	b.opt.Grant = func() string { return time.Now().String() }                                           // as if the lock came after the check of the first files
	b.opt.Trial, b.opt.Check = shell("true"), shell(`mkdir `+b.state+`.once && ls "$SYNCAGENT_STAGED"/`) // it passes only once
	if got := b.tryOut(true); got.Verdict.Failure != progress.FailureCheck || !strings.HasPrefix(got.Verdict.Why, "its check fails") {
		t.Errorf("%+v", got)
	}
}

// A confirmed services file stays whatever the verdict, so only the mirror can keep the lock for an application that stays down.
func TestG17_NewCommandKeepsTheLockUntilTheProbePasses(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ trigger, empty, wasDown bool }{
		"command":                      {},
		"trigger":                      {trigger: true},
		"command without files":        {empty: true},
		"trigger without files":        {trigger: true, empty: true},
		"application that needs files": {trigger: true, empty: true, wasDown: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			if !c.empty {
				b.src.write(put("/p/a", "1"))
			}
			b.mustOnce()
			down := b.dir + ".down"
			restart := "touch '" + down + "'"
			b.withLock()
			b.opt.Probe, b.opt.Hold = shell("test ! -e '"+down+"'"), time.Millisecond
			b.failFast()
			if c.wasDown {
				b.opt.Probe = shell("false")
			}
			if c.trigger {
				b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Command: restart, Timeout: time.Minute}}})
			} else {
				b.opt.Trial = shell(restart)
			}
			state := StateDir(b.state)
			if err := state.Save(true); err != nil {
				t.Fatal(err)
			}
			m := b.run()
			eventually(t, "the last verdict on the settings", func() bool {
				tried, _ := state.Trial()
				return tried.Final
			})
			if use := m.LockUse(); use.Probes == c.wasDown {
				t.Fatalf("after the restart: %+v", use)
			}
			if err := errors.Join(state.DropSavepoint(), os.Remove(down)); err != nil {
				t.Fatal(err)
			}
			eventually(t, "the lock is free", func() bool { return !m.LockUse().Probes })
		})
	}
}

// The repair needs a turn with the lock of its own, and the trial has no verdict until the repair has come.
func TestG17_TrialWhoseFirstFilesWentBackFreesTheLock(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "bad"))
	b.withLock()
	b.opt.Trial, b.opt.Probe, b.opt.Hold = shell("test ! -e '"+b.path("a")+"'"), shell("true"), time.Millisecond
	state := StateDir(b.state)
	if err := state.Save(true); err != nil {
		t.Fatal(err)
	}
	m := b.run()
	eventually(t, "a refusal that a repair may end", func() bool {
		tried, _ := state.Trial()
		return tried.Verdict.Result == progress.ResultRefused && !tried.Final
	})
	eventually(t, "the lock is free", func() bool { return m.LockUse() == restartlock.Use{} })
}

func TestG17_OnlyACommandOfTheTrialWaivesTheCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check, command string
		load, waives   bool
	}{
		"the check refuses": {check: "false", command: "true", load: true},
		"only a probe runs": {check: "true", command: "true"},
		"the command fails": {check: "true", command: "false", load: true, waives: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.src.write(put("/p/a", "1"))
			b.mustOnce()
			b.withLock()
			b.opt.Check, b.opt.Trial, b.opt.Probe, b.opt.Hold = shell(c.check), shell(c.command), shell("false"), time.Millisecond
			b.failFast()
			b.tryOut(c.load)
			state := StateDir(b.state)
			_, err := state.Restore()
			must(t, err)
			started, err := state.HasLoaded()
			must(t, errors.Join(err, state.Owe(started), state.DropSavepoint()))

			b.opt.Check, b.opt.Trial, b.opt.Probe = shell("false"), shell(": >"+b.state+".ran"), nil
			m := b.mirror()
			defer b.start(m)()
			ran := false
			eventually(t, "the command runs, or waits for its check", func() bool {
				_, missing := os.Stat(b.state + ".ran")
				_, failure := m.CheckWait()
				ran = missing == nil
				return ran || failure != nil
			})
			if ran != c.waives {
				t.Errorf("the command has run without its check: %t", ran)
			}
		})
	}
}
