package mirror

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/trigger"
)

// refusingDisk refuses some operations, as disks do for names that are mount points or immutable.
type refusingDisk struct {
	fsys.OS
	refuses func(op, path string) error
}

func (d refusingDisk) OpenDir(name string) (fsys.Dir, error) {
	f, err := d.OS.OpenDir(name)
	return refusingFolder{f, d, name}, err
}

type refusingFolder struct {
	fsys.Dir
	disk refusingDisk
	path string
}

func (f refusingFolder) OpenDir(name string) (fsys.Dir, error) {
	below, err := f.Dir.OpenDir(name)
	return refusingFolder{below, f.disk, filepath.Join(f.path, name)}, err
}

func (f refusingFolder) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	if flag&os.O_RDWR != 0 {
		if err := f.disk.refuses("open for writing", filepath.Join(f.path, name)); err != nil {
			return nil, err
		}
	}
	return f.Dir.Open(name, flag, mode)
}

func (f refusingFolder) Rename(name string, to fsys.Dir, as string) error {
	in := to.(refusingFolder)
	if err := f.disk.refuses("rename", filepath.Join(in.path, as)); err != nil {
		return err
	}
	return f.Dir.Rename(name, in.Dir, as)
}

func (f refusingFolder) Exchange(name string, to fsys.Dir, as string) error {
	in := to.(refusingFolder)
	if err := f.disk.refuses("exchange", filepath.Join(in.path, as)); err != nil {
		return err
	}
	return f.Dir.Exchange(name, in.Dir, as)
}

func (f refusingFolder) Link(name string, to fsys.Dir, as string) error {
	in := to.(refusingFolder)
	if err := f.disk.refuses("link", filepath.Join(in.path, as)); err != nil {
		return err
	}
	return f.Dir.Link(name, in.Dir, as)
}

func (f refusingFolder) Remove(name string) error {
	if err := f.disk.refuses("remove", filepath.Join(f.path, name)); err != nil {
		return err
	}
	return f.Dir.Remove(name)
}

// refuseTo returns a disk on which one operation fails at one path.
func refuseTo(op, path string, err error) refusingDisk {
	return refusingDisk{refuses: func(o, at string) error {
		if o == op && at == path {
			return &fs.PathError{Op: op, Path: path, Err: err}
		}
		return nil
	}}
}

// A name that cannot become a link again is tried again. The triggers run when programs see the file, not at every attempt.
func TestSwapRunsNoTriggerForANameThatStaysReplaced(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Args: []string{"true"}, Timeout: time.Minute}}})
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
	m := b.mirror()
	runs := func(want int) {
		t.Helper()
		if n := b.opt.Triggers.Status()[0].Runs; n != want {
			t.Errorf("%d runs, want %d", n, want)
		}
	}
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	runs(1)
	for _, name := range []string{"a", "d"} {
		if err := errors.Join(os.Remove(b.path(name)), os.WriteFile(b.path(name), []byte("mounted"), 0o644)); err != nil {
			t.Fatal(err)
		}
		m.disk = refuseTo("rename", b.path(name), syscall.EBUSY)
		for range 3 {
			if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "mount point") {
				t.Errorf("%s: %v", name, err)
			}
		}
		runs(1 + strings.Index("ad", name))
		m.disk = fsys.OS{}
		if err := m.Once(t.Context()); err != nil {
			t.Fatal(err)
		}
		runs(2 + strings.Index("ad", name))
		b.expectSeen(map[string]string{"a": "1", "d/b": "2"})
	}
}

// `sed -i` replaces the link by a file. The one that comes back has the access control list that somebody gave it.
func TestSwapRestoresAFileWithItsAttributes(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(putMode("/p/key", "1", 0o600))
	b.mustOnce()
	if err := unix.Setxattr(b.path("key"), aclAttribute, []byte(readerACL), 0); err != nil {
		t.Skip(err)
	}
	if err := errors.Join(os.Remove(b.path("key")), os.WriteFile(b.path("key"), []byte("edited"), 0o644)); err != nil {
		t.Fatal(err)
	}
	b.mustOnce()
	b.expectSeen(map[string]string{"key": "1"})
	value := make([]byte, 100)
	if n, err := unix.Getxattr(b.path("key"), aclAttribute, value); err != nil || string(value[:n]) != readerACL {
		t.Errorf("the list is %x, %v", value[:max(n, 0)], err)
	}
}

func TestFileThatCannotBeKeptIsNotReportedAsReplaced(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("d/key", "mine")
	b.src.write(put("/p/d/key", "theirs"))
	m := b.mirror()
	m.disk = refusingDisk{refuses: func(op, path string) error {
		if op == "link" {
			return &fs.PathError{Op: op, Path: path, Err: syscall.ENOSPC}
		}
		return nil
	}}
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "cannot be kept, move it away: link: no space") {
		t.Errorf("%v", err)
	}
	b.expect(map[string]string{"d/key": "mine"})
	if at := m.Status().Replaced; at != "" {
		t.Errorf("replaced files are said to be in %s", at)
	}
}

// Others may wait for a write to the directory, as path units of systemd do.
func TestPreviewOpensNothingForWriting(t *testing.T) {
	t.Parallel()
	b := filled(t)
	m := b.mirror()
	m.disk = refuseTo("open for writing", b.path(layout.Marker), syscall.EIO)
	if got := steps(t, m); got != "" {
		t.Errorf("it would %s", got)
	}
}

// The marker of another mirror is in the way of a reset, and cannot be replaced: the error says only that.
func TestMarkerThatCannotBeReplaced(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "m")
	o := rootdir.Options{FS: fsys.OS{}, Path: dir, Prefix: "/p", Owner: -1, Group: -1}
	r, err := rootdir.Open(o)
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	o.FS, o.Renew, o.Header = refuseTo("rename", filepath.Join(dir, layout.Marker), syscall.EBUSY), true, journal.Header{ID: "mine", Prefix: "/p"}
	_, err = rootdir.Open(o)
	if !errors.Is(err, syscall.EBUSY) || strings.Contains(err.Error(), "closed") {
		t.Errorf("%v", err)
	}
}
