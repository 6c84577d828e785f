package mirror

import (
	"errors"
	"maps"
	"os"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// The flags of chattr +i and +a.
const (
	immutable  = 0x10
	appendOnly = 0x20
)

// chattr sets a flag of a file or directory until unlock is called, or the test ends.
func (b *bench) chattr(rel string, flag uint32) (unlock func()) {
	b.t.Helper()
	f, err := os.Open(b.path(rel))
	must(b.t, err)
	was, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	unlock = func() { _ = unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(was)) }
	b.t.Cleanup(func() { unlock(); f.Close() })
	if err != nil || unix.IoctlSetPointerInt(int(f.Fd()), unix.FS_IOC_SETFLAGS, int(was|flag)) != nil {
		b.t.Skip("files cannot be locked here")
	}
	return unlock
}

func TestLockedFileHoldsBackItsWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		locked string
		flag   uint32
		change op
	}{
		"immutable":                  {"d/key", immutable, put("/p/d/key", "2")},
		"append-only":                {"d/key", appendOnly, put("/p/d/key", "2")},
		"removed":                    {"d/key", immutable, del("/p/d/key")},
		"in a directory":             {"d", appendOnly, put("/p/d/key", "2")},
		"removed from a directory":   {"d", immutable, del("/p/d/key")},
		"added below that directory": {"d", immutable, put("/p/d/new/key", "2")},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Check, b.opt.MaxDelete = []string{"true"}, 1
			b.src.write(put("/p/crt", "1"), put("/p/d/key", "1"), put("/p/d/stays", "1"))
			m := b.mirror()
			stop := b.start(m)
			eventually(t, "the first files", func() bool { return m.Status().State == StateOK })
			want := b.files()
			unlock := b.chattr(c.locked, c.flag)
			b.src.write(put("/p/crt", "2"), c.change)
			b.src.write(put("/p/other", "1"))
			eventually(t, "the other write", func() bool { // its file is there earlier, but a stop during its check takes it back
				st := m.Status()
				return st.Files == len(want)+1 && st.State == StateIncomplete
			})
			stop()
			want["other"] = "1"
			if got := b.files(); !maps.Equal(got, want) {
				t.Errorf("%s, %+v", show(got), m.Status())
			}
			unlock()
			b.mustOnce()
			if got := b.files(); got["crt"] != "2" {
				t.Error(show(got))
			}
		})
	}
}

func TestLockHoldsBackNothingThatCanGoLive(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		locked string
		flag   uint32
		change op
		check  []string
	}{
		"the same content": {"d/key", immutable, put("/p/d/key", "1"), []string{"true"}},
		"a new file":       {"d", appendOnly, put("/p/d/new", "1"), []string{"true"}},
		"no check":         {"d/key", immutable, put("/p/d/key", "2"), nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Check = c.check
			b.src.write(put("/p/crt", "1"), put("/p/d/key", "1"))
			b.mustOnce()
			b.chattr(c.locked, c.flag)
			b.src.write(put("/p/crt", "2"), c.change)
			if err := b.once(); b.files()["crt"] != "2" || (err == nil) != (c.check != nil) {
				t.Errorf("%s, %v", show(b.files()), err)
			}
		})
	}
}

func TestExpiredFileDoesNotWaitForALockedOne(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check = []string{"true"}
	b.src.write(put("/p/key", "1"), put("/p/token", "1"))
	f := b.src.files["/p/token"]
	f.Expires = time.Now().Add(-time.Second)
	b.src.files["/p/token"] = f
	b.mustOnce()
	b.chattr("key", immutable)
	b.src.write(put("/p/key", "2"))
	b.src.write(del("/p/token"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	b.expect(map[string]string{"key": "1"})
}

func TestRemovalWithoutADeleteDoesNotWaitForALockedFile(t *testing.T) {
	t.Parallel()
	for name, why := range map[string]Absence{"revoked": Revoked, "taken back": TakenBack, "confirmed": Confirmed} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Check = []string{"true"}
			b.src.write(put("/p/key", "1"), put("/p/token", "1"))
			b.mustOnce()
			b.chattr("key", immutable)
			b.src.write(put("/p/key", "2"))
			b.src.writeFor(why, del("/p/token"))
			clear(b.src.deletes)
			if err := b.once(); !errors.Is(err, ErrIncomplete) {
				t.Error(err)
			}
			b.expect(map[string]string{"key": "1"})
		})
	}
}

// Only a watch names the write of a delete, and only once. A new session is like a retry.
func TestDeleteKeepsItsWriteBesideALockedFile(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		writes [][]op
		want   map[string]string
	}{
		"it is locked":        {[][]op{{put("/p/crt", "2"), del("/p/key")}}, map[string]string{"crt": "1", "key": "1"}},
		"of the locked write": {[][]op{{del("/p/crt"), put("/p/key", "2")}}, map[string]string{"crt": "1", "key": "1"}},
		"of another write":    {[][]op{{put("/p/key", "2")}, {del("/p/crt")}}, map[string]string{"key": "1"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Check, b.src.keepsDeleted = []string{"true"}, true
			b.src.write(put("/p/crt", "1"), put("/p/key", "1"))
			b.mustOnce()
			b.chattr("key", immutable)
			for _, ops := range c.writes {
				b.src.write(ops...)
			}
			if err := b.once(); !errors.Is(err, ErrIncomplete) {
				t.Error(err)
			}
			b.expect(c.want)
		})
	}
}

func TestSwapTakesOverNoHalfOfALockedPair(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Swap = SwapDirectory
	b.write("crt", "1")
	b.write("key", "1")
	b.chattr("key", immutable)
	b.src.write(put("/p/crt", "2"), put("/p/key", "2"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || b.seen()["crt"] != "1" {
		t.Errorf("%s, %v", show(b.seen()), err)
	}
}

func TestMountedFileHoldsBackItsWrite(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Check = []string{"true"}
	b.src.write(put("/p/crt", "1"), put("/p/key", "1"))
	b.mustOnce()
	if err := syscall.Mount(b.path("key"), b.path("key"), "", syscall.MS_BIND, ""); err != nil {
		t.Skipf("nothing can be mounted here: %v", err)
	}
	t.Cleanup(func() { _ = syscall.Unmount(b.path("key"), syscall.MNT_DETACH) })
	var attrs unix.Statx_t
	if unix.Statx(unix.AT_FDCWD, b.path("key"), 0, 0, &attrs) != nil || attrs.Attributes_mask&unix.STATX_ATTR_MOUNT_ROOT == 0 {
		t.Skip("the kernel does not name mount points")
	}
	b.src.write(put("/p/crt", "2"), put("/p/key", "2"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Error(err)
	}
	b.expect(map[string]string{"crt": "1", "key": "1"})
}
