package mirror

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/trigger"
)

// mountMemory mounts a small file system on a directory of the test.
func mountMemory(t *testing.T, dir, options string) {
	t.Helper()
	must(t, os.MkdirAll(dir, 0o700))
	if err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=0700,"+options); err != nil {
		t.Skipf("a small file system cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(dir, syscall.MNT_DETACH) })
}

func TestWhatACheckWritesChangesNoLiveFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		dir     string
		swap    Swap
		inPlace bool
	}{
		"the variable":           {dir: stagedUnnamed},
		"the named variable":     {dir: `"$SYNCAGENT_STAGED"`},
		"the variable of a swap": {dir: `"$SYNCAGENT_STAGED"`, swap: SwapDirectory},
		"the directory":          {dir: "."},
		"a swap":                 {dir: ".", swap: SwapDirectory},
		"beside the old files":   {dir: `"$SYNCAGENT_STAGED" && cd "$SYNCAGENT_DIR"`},
		"in place":               {dir: ".", inPlace: os.Geteuid() == 0}, // without root, that has no view
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			b.opt.Swap = c.swap
			b.src.write(putMode("/p/d/key", "secret", 0o600), put("/p/env", "live"))
			b.mustOnce()
			for _, end := range []string{"false", "true"} {
				b.opt.CheckInPlace = c.inPlace
				b.opt.Check = shell(`cd "$(printenv SYNCAGENT_"DIR")" && cd ` + c.dir +
					" && grep -q live env && echo test > env && cp env built && chmod 666 d/key && " + end)
				b.src.write(put("/p/a", end))
				err := b.once()
				env, _ := os.ReadFile(b.path("env"))
				key, _ := os.Stat(b.path("d/key"))
				_, unbuilt := os.Stat(b.path("built"))
				if (err == nil) != (end == "true") || string(env) != "live" || key.Mode() != 0o600 || unbuilt == nil {
					t.Errorf("%s: the live files have %q and the mode %o; built: %v; error: %v", end, env, key.Mode(), unbuilt, err)
				}
			}
		})
	}
}

func TestCheckThatNeverUsesTheVariableCostsNoCopy(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := checkedBench(t, "true")
		b.opt.Swap = swap
		b.makeLarge()
		b.src.write(put("/p/a", "2"))
		m := b.mirror()
		m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
			for _, dir := range check.Copies(m.journalPath) {
				if _, err := os.Stat(dir); err == nil {
					t.Errorf("swap %s: there is a copy in %s", swap, dir)
				}
			}
			return trigger.Result{Exit: 1, Err: errors.New("exit status 1")}
		}
		if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
			t.Error(err)
		}
	}
}

func TestEndOfAMirrorRemovesTheCopyOfAKilledCheck(t *testing.T) {
	t.Parallel()
	b := checkedBench(t, "true")
	journalPath := b.mirror().journalPath
	t.Cleanup(func() { check.RemoveScratches(journalPath) })
	for _, dir := range check.Copies(journalPath) {
		must(t, os.MkdirAll(dir, 0o700))
	}
	must(t, EndClaim(b.state, "", b.dir))
	for _, dir := range check.Copies(journalPath) {
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%s is left", dir)
		}
	}
}

func TestCheckOfTheVariableOnANearlyFullDisk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ check, want string }{
		"names it":  {`cd "$SYNCAGENT_STAGED" && test -s large && grep -q 2 a`, "2"},
		"reads it":  {"cd " + stagedUnnamed + " && test -s large && grep -q 2 a", "2"},
		"writes it": {"cd " + stagedUnnamed + " && echo test > env", "2"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkedBench(t, "true") // for its skip
			b := newBench(t)
			needAccessTimes(t, filepath.Dir(b.state))
			mountMemory(t, b.dir, "size=1m")
			b.src.write(put("/p/a", "1"), put("/p/env", "live"), put("/p/large", strings.Repeat("x", 600<<10)))
			b.mustOnce()
			b.opt.Check = shell(c.check)
			b.src.write(put("/p/a", "2"))
			err := b.once()
			if got := b.files(); got["a"] != c.want || got["env"] != "live" {
				t.Errorf("a=%q env=%q, %v", got["a"], got["env"], err)
			}
		})
	}
}

func TestCheckedChangeWaitsForInodesInTheStateDirectory(t *testing.T) {
	t.Parallel()
	checkedBench(t, "true") // for its skip
	b := newBench(t)
	mountMemory(t, b.state, "nr_inodes=32")
	b.opt.Check = shell("grep -q good '" + b.path("a") + "'")
	b.src.write(put("/p/a", "good"))
	m := b.run()
	eventually(t, "the first file", func() bool { return m.Status().State == StateOK })
	filler := filepath.Join(b.state, "filler")
	err := os.Mkdir(filler, 0o700)
	for n := 0; err == nil; n++ {
		err = os.Mkdir(fmt.Sprint(filler, "/", n), 0o700)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
	b.src.write(put("/p/a", "good, but without room for the old file"))
	eventually(t, "a verdict", func() bool { return m.Status().LastError != "" })
	if text, _ := os.ReadFile(b.path("a")); string(text) != "good" || !strings.Contains(m.Status().LastError, "no space") {
		t.Fatalf("%q, %+v", text, m.Status())
	}
	must(t, os.RemoveAll(filler))
	b.src.write(put("/p/a", "good again"))
	eventually(t, "the next change", func() bool {
		text, _ := os.ReadFile(b.path("a"))
		return string(text) == "good again"
	})
}
