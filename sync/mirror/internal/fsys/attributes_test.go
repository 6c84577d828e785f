package fsys

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// A POSIX list stands in for that of NFS version 4: setting either sets the mode.
func TestNFS4ListDoesNotBringTheOldModeBack(t *testing.T) {
	t.Parallel()
	const list = "\x02\x00\x00\x00" + // mode 0640, and the user 7 may read
		"\x01\x00\x06\x00\xff\xff\xff\xff" + "\x02\x00\x04\x00\x07\x00\x00\x00" + "\x04\x00\x04\x00\xff\xff\xff\xff" +
		"\x10\x00\x04\x00\xff\xff\xff\xff" + "\x20\x00\x00\x00\xff\xff\xff\xff"
	create := func(mode fs.FileMode) *os.File {
		f, err := os.CreateTemp(t.TempDir(), "")
		if err := errors.Join(err, f.Chmod(mode)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { f.Close() })
		return f
	}
	old := create(0o640)
	if err := unix.Fsetxattr(int(old.Fd()), aclAttribute, []byte(list), 0); err != nil {
		t.Skip("the file system has no access control lists:", err)
	}
	for mode, keeps := range map[fs.FileMode]bool{0o600: false, 0o640: true, 0o755: true} {
		staged := create(mode)
		err := keepNFS4List(old, staged, aclAttribute, []byte(list))
		info, failed := staged.Stat()
		if err := errors.Join(err, failed); err != nil {
			t.Fatal(err)
		}
		if _, listed := ModeFromACL(staged); info.Mode() != mode || listed != keeps {
			t.Errorf("for %v the file has %v, and the list: %t", mode, info.Mode(), listed)
		}
	}
}
