package mirror

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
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

func TestCheckThatWritesBelowTheVariableChangesNoLiveFile(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]string{"passes": "true", "refuses": "false"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := checkedBench(t, "true")
			needAccessTimes(t, b.state)
			b.src.write(putMode("/p/d/key", "secret", 0o600), put("/p/env", "live"))
			b.mustOnce()
			b.opt.Check = shell("cd " + stagedUnnamed + " && grep -q live env && echo test > env && chmod 666 d/key && " + end)
			b.src.write(put("/p/a", "2"))
			if err := b.once(); (err == nil) != (name == "passes") {
				t.Error(err)
			}
			if env, mode := b.files()["env"], b.stat("d/key").Mode&0o777; env != "live" || mode != 0o600 {
				t.Errorf("the live files have %q and the mode %o", env, mode)
			}
		})
	}
}

func TestCheckThatNeverUsesTheVariableCostsNoCopy(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := checkedBench(t, "stat -L -c %h same > ../links; false") // it fails with the present files too, so all files are staged
		check := b.opt.Check
		b.opt.Swap, b.opt.Check = swap, nil
		b.src.write(put("/p/same", strings.Repeat("x", 100<<10)))
		b.mustOnce()
		b.opt.Check = check
		b.src.write(put("/p/a", "2"))
		err := b.once()
		if links, _ := os.ReadFile(b.path("../links")); err == nil || string(links) == "1\n" {
			t.Errorf("swap %s: %q links, %v", swap, links, err)
		}
	}
}

func TestCheckOfTheVariableOnANearlyFullDisk(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ check, want string }{
		"names it":  {`cd "$SYNCAGENT_STAGED" && test -s large && grep -q 2 a`, "2"},
		"reads it":  {"cd " + stagedUnnamed + " && test -s large && grep -q 2 a", "2"},
		"writes it": {"cd " + stagedUnnamed + " && echo test > env", "1"},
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
	b.src.write(put("/p/a", "bad"))
	eventually(t, "a verdict", func() bool { return m.Status().LastError != "" })
	if text, _ := os.ReadFile(b.path("a")); string(text) != "good" || !strings.Contains(m.Status().LastError, "df -i") {
		t.Fatalf("%q, %+v", text, m.Status())
	}
	must(t, os.RemoveAll(filler))
	b.src.write(put("/p/a", "good again"))
	eventually(t, "the next change", func() bool {
		text, _ := os.ReadFile(b.path("a"))
		return string(text) == "good again"
	})
}
