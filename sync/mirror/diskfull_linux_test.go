package mirror

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
)

// It runs alone: a command that another test starts would keep the discarded file open for a moment, and with it the disk full.
func TestDiskFullLeavesOldFilesWhole(t *testing.T) {
	b := newBench(t)
	if err := os.Mkdir(b.dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := syscall.Mount("tmpfs", b.dir, "tmpfs", 0, "size=256k"); err != nil {
		t.Skipf("a small file system cannot be mounted here: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(b.dir, syscall.MNT_DETACH) })
	b.src.write(put("/p/a", strings.Repeat("1", 64<<10)), put("/p/b", "1"))
	b.mustOnce()
	now := b.files()
	b.src.write(put("/p/a", strings.Repeat("2", 512<<10)), put("/p/b", "2"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "/p/a: write: no space") {
		t.Fatalf("error %v", err)
	}
	now["b"] = "2"
	b.expect(now)
	m := b.mirror()
	stop := b.start(m)
	eventually(t, "incomplete", func() bool { return m.Status().State == StateIncomplete })
	b.src.write(put("/p/b", "later"))
	eventually(t, "another change", func() bool { return b.files()["b"] == "later" })
	b.src.write(put("/p/a", "3"), put("/p/b", "2"))
	eventually(t, "repaired", func() bool { return m.Status().State == StateOK })
	b.expect(map[string]string{"a": "3", "b": "2"})

	stop()                                         // it holds its marker open
	eventually(t, "read-only mount", func() bool { // a command that another test starts has its files for a moment
		err := syscall.Mount("tmpfs", b.dir, "tmpfs", syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
		if err != nil && !errors.Is(err, syscall.EBUSY) {
			t.Fatal(err)
		}
		return err == nil
	})
	b.src.write(put("/p/b", "4"))
	m = b.run()
	eventually(t, "read-only", func() bool { return strings.Contains(m.Status().LastError, "read-only") })
	b.expect(map[string]string{"a": "3", "b": "2"})
}

// Parts of the directory that cannot be written keep nothing else from being mirrored, and each path has its reason.
func TestPartsThatCannotBeWrittenAreNamed(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.write("hosts", "mounted")
		if err := os.Mkdir(b.path("ro"), 0o755); err != nil {
			t.Fatal(err)
		}
		mount := func(at string, flags uintptr) {
			if err := syscall.Mount(at, at, "", flags, ""); err != nil {
				t.Skipf("nothing can be mounted here: %v", err)
			}
		}
		for _, part := range []string{"hosts", "ro"} {
			mount(b.path(part), syscall.MS_BIND)
			t.Cleanup(func() { _ = syscall.Unmount(b.path(part), syscall.MNT_DETACH) })
		}
		mount(b.path("ro"), syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY)
		b.src.write(put("/p/hosts", "new"), put("/p/ro/d/x", "1"), put("/p/a", "1"))
		m := b.mirror()
		if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
			t.Errorf("error %v", err)
		}
		if got := b.seen(); got["a"] != "1" || got["hosts"] != "mounted" {
			t.Errorf("%s: %s", swap, show(got))
		}
		why := fmt.Sprint(m.Status().Problems)
		if !strings.Contains(why, "mount point") || swap == SwapFiles && !strings.Contains(why, "/p/ro/d/x mkdirat: read-only") {
			t.Errorf("%s: %s", swap, why)
		}
	}
}
