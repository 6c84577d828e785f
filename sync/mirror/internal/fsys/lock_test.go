package fsys

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestLockEndsAlthoughAChildHasItsDescriptor(t *testing.T) {
	t.Parallel()
	dir, err := OS{}.OpenDir(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	defer dir.Close()
	f, err := dir.OpenLocked("lock", os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	inherited, err := unix.FcntlInt(f.(interface{ Fd() uintptr }).Fd(), unix.F_DUPFD_CLOEXEC, 0) // as between fork and exec
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(inherited)
	if !Locked(dir, "lock") {
		t.Error("it is not locked")
	}
	if err := f.Close(); err != nil || Locked(dir, "lock") {
		t.Errorf("it is still locked: %v", err)
	}
}
