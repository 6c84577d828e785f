package mirror

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/sandbox"
	"syncagent/sync/trigger"
)

// stagedUnnamed is the value of the variable, for a check that reads it as a compiled program or a Makefile does.
const stagedUnnamed = `"$(printenv SYNCAGENT_"STAGED")"`

// twice is what a check prints that runs with the staged files, and again in place.
func twice(text string) string { return text + text }

// Traefik loads *.yml from all subdirectories, and cron ignores a file with two links.
func TestOthersFindNoStagedNamesOrHardLinksDuringACheck(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		for _, dir := range []string{".", stagedUnnamed, `"$SYNCAGENT_STAGED"`} {
			b := checkedBench(t, "! grep -rq wrong "+dir)
			b.opt.Swap = swap
			b.src.write(put("/p/same", "1"))
			b.mustOnce()
			for _, change := range []op{put("/p/a", "wrong"), put("/p/new/dir/b", "wrong")} {
				b.src.write(change)
				m := b.mirror()
				m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
					found, _ := exec.Command("grep", "-rl", "--exclude=.syncagent-*.tmp", "wrong", b.dir).Output()
					linked, _ := exec.Command("find", b.path(layout.NextDir), "-type", "f", "-links", "+1").Output()
					if len(found)+len(linked) > 0 {
						t.Errorf("swap %s, in %s: others find %s%s", swap, dir, found, linked)
					}
					return runCommand(ctx, c, stdin, env)
				}
				if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
					t.Error(err)
				}
			}
		}
	}
}

// forgetAccess hides that the staged path was used, as a mount with noatime does.
func forgetAccess(staged string) {
	_ = unix.Lutimes(filepath.Dir(staged), make([]unix.Timeval, 2))
}

// makeLarge adds a file by which the mirror is too large for a copy that no check may need.
func (b *bench) makeLarge() {
	b.t.Helper()
	check := b.opt.Check
	b.opt.Check = nil
	b.src.write(put("/p/large", strings.Repeat("x", 5<<20)))
	b.mustOnce()
	b.opt.Check = check
}

func TestVariableShowsOnlyTheMirroredFiles(t *testing.T) {
	t.Parallel()
	for name, enter := range map[string]string{
		"directly":            "cd " + stagedUnnamed,
		"by a path it saved":  `{ test -s ../path || echo ` + stagedUnnamed + ` > ../path; } && cd "$(cat ../path)"`,
		"after it has listed": `! ls -A | grep next && if grep -q 2 a; then cd ` + stagedUnnamed + "; else exit 0; fi",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, enter+` && ls > "$SYNCAGENT_DIR/../seen"`)
			needAccessTimes(t, b.state)
			b.write("a.dpkg-dist", "example")
			b.makeLarge()
			b.src.write(put("/p/a", "2"))
			b.mustOnce()
			if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != "a\nlarge\n" {
				t.Errorf("the check saw %q", seen)
			}
		})
	}
}

func TestVariableShowsNoEmptiedDirectory(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "for site in "+stagedUnnamed+`/*/; do test -s "$site/cert" || exit; done`)
	needAccessTimes(t, b.state)
	b.src.write(put("/p/shop/cert", "1"), put("/p/blog/cert", "1"))
	b.mustOnce()
	b.src.write(del("/p/blog/cert"))
	b.mustOnce()
	b.expect(map[string]string{"a": "1", "shop/cert": "1"})
}

func TestVariableShowsTheWholeStateIfItsUseGoesUnnoticed(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "(cd "+stagedUnnamed+" && grep -r . *) >> ../seen")
	for _, change := range []op{put("/p/d/b", "2"), put("/p/a", "3"), del("/p/a")} {
		b.src.write(change)
		m := b.mirror()
		m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
			defer forgetAccess(strings.TrimPrefix(env[0], "SYNCAGENT_STAGED="))
			return runCommand(ctx, c, stdin, env)
		}
		must(t, m.Once(t.Context()))
	}
	if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != twice("a:1\nd/b:2\n")+twice("a:3\nd/b:2\n")+twice("d/b:2\n") {
		t.Errorf("the check saw %q", seen)
	}
}

func TestCheckMayHandTheVariableToADaemon(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	for _, text := range []string{"good", "bad", "good again"} {
		b.src.write(put("/p/a", text))
		m := b.mirror()
		m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
			must(t, runCommand(ctx, c, stdin, env).Err)
			staged := strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=")
			if os.MkdirAll(staged, 0o700) != nil || stateOf(staged) == "a=bad" { // Docker makes what is missing
				return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
			}
			return trigger.Result{}
		}
		if err := m.Once(t.Context()); (err != nil) != (text == "bad") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func needAccessTimes(t *testing.T, dir string) {
	t.Helper()
	var mount unix.Statfs_t
	must(t, unix.Statfs(dir, &mount))
	if mount.Flags&unix.ST_NOATIME != 0 {
		t.Skip("the file system keeps no access times")
	}
}

func TestCheckOfItsInputRefusesANewFileInPrivate(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "cut -c4- | xargs -r grep -q good")
	needAccessTimes(t, b.state)
	b.src.write(put("/p/new", "bad"))
	m := b.mirror()
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		if found := stateOf(b.path(layout.NextDir)); found != "" {
			t.Errorf("others find %s", found)
		}
		return runCommand(ctx, c, stdin, env)
	}
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
}

func TestDaemonThatPassesWithoutFilesSeesTheChange(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	needAccessTimes(t, b.state)
	b.makeLarge()
	for _, text := range []string{"bad", "good"} {
		b.src.write(put("/p/a", text))
		m := b.mirror()
		m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
			r := runCommand(ctx, c, stdin, env)
			found, _ := os.ReadFile(strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=") + "/a")
			if string(found) == "bad" {
				return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
			}
			return r
		}
		if err := m.Once(t.Context()); (err != nil) != (text == "bad") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestWhatACheckBuildsBelowTheVariableDoesNotGoLive(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "cp a "+stagedUnnamed+"/a.db")
	b.src.write(put("/p/a", "2"))
	b.mustOnce()
	b.expect(map[string]string{"a": "2"})
}

func TestCheckFindsWhatItBuildsBelowTheVariable(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "cd "+stagedUnnamed+"; cat * > .all; ! grep bad .all")
	for _, change := range []op{put("/p/a", "bad"), put("/p/new", "bad")} {
		b.src.write(change)
		if err := b.once(); !errors.Is(err, ErrIncomplete) {
			t.Error(err)
		}
		b.src.write(put("/p/a", "2"), del("/p/new"))
		b.mustOnce()
		b.expect(map[string]string{"a": "2"})
	}
}

func TestCheckMayRenameFilesBelowTheVariable(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "cd "+stagedUnnamed+" && mv a b && mv b a")
	b.src.write(put("/p/a", "2"))
	b.mustOnce()
	b.expect(map[string]string{"a": "2"})
}

func TestDaemonThatLeavesNoAccessTimeSeesTheChange(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, `echo > ../question && read found < ../answer && [ "$found" != a=bad ]`)
	question, answer := b.path("../question"), b.path("../answer")
	must(t, unix.Mkfifo(question, 0o600), unix.Mkfifo(answer, 0o600))
	for _, text := range []string{"bad", "good"} {
		b.src.write(put("/p/a", text))
		m := b.mirror()
		m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
			staged := strings.TrimPrefix(env[0], "SYNCAGENT_STAGED=")
			go func() { // after an error the check times out
				_, _ = os.ReadFile(question)
				found := stateOf(staged)
				forgetAccess(staged)
				_ = os.WriteFile(answer, []byte(found+"\n"), 0o600)
			}()
			return runCommand(ctx, c, stdin, env)
		}
		if err := m.Once(t.Context()); (err != nil) != (text == "bad") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestNameThatCannotBeStagedHoldsOnlyItsWrite(t *testing.T) {
	t.Parallel()
	for name, guard := range map[string]func(*Options){
		"a check":      func(o *Options) { o.Check = shell("true") },
		"the variable": func(o *Options) { o.Check = shell(`test -d "$SYNCAGENT_STAGED"`) },
		"a trial":      func(o *Options) { o.Trial = shell("true") },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			guard(&b.opt)
			b.src.write(put("/p/a:", "1"), put("/p/b", "2"))
			b.src.write(put("/p/c d", "3"))
			m := b.mirror()
			m.disk = refusingDisk{refuses: func(op, path string) error {
				if op == "rename" && strings.HasSuffix(path, ":") {
					return syscall.EINVAL
				}
				return nil
			}}
			if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
				t.Error(err)
			}
			b.expect(map[string]string{"c d": "3"})
		})
	}
}

// Without root, these changes need care on a kernel before 6.6: see `make kernel`.
func TestViewShowsAFileThatBecomesADirectoryAndBack(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		t.Run(string(swap), func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			b.opt.Swap = swap
			b.opt.Check = shell(`cd "$(printenv SYNCAGENT_"DIR")" && grep -rH . a >> ../seen`)
			for _, change := range [][]op{{del("/p/a"), put("/p/a/b/c", "2")}, {del("/p/a/b/c"), put("/p/a", "3")}} {
				b.src.write(change...)
				b.mustOnceInView()
			}
			if seen, _ := os.ReadFile(b.path("../seen")); string(seen) != twice("a/b/c:2\n")+twice("a:3\n") {
				t.Errorf("the check saw %q", seen)
			}
		})
	}
}

// mustOnceInView is mustOnce, but does not let the mirror fall back to a check in place.
func (b *bench) mustOnceInView() {
	b.t.Helper()
	m := b.mirror()
	m.run = func(ctx context.Context, c trigger.Command, stdin []byte, env []string) trigger.Result {
		r := runCommand(ctx, c, stdin, env)
		if err := sandbox.Failure(r.Exit, r.Output); err != nil {
			b.t.Errorf("no view: %v", err)
		}
		return r
	}
	must(b.t, m.Once(b.t.Context()))
}
