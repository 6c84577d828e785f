package mirror

import (
	"errors"
	"io/fs"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/fsys"
)

// oneModeDisk gives every file the mode 0755, as exFAT and many network shares do.
type oneModeDisk struct{ fsys.OS }

func (d oneModeDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return oneModeDir{dir}, err
}

type oneModeDir struct{ fsys.Dir }

func (d oneModeDir) Open(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	f, err := d.Dir.Open(name, flag, mode)
	return oneModeFile{f}, err
}

func (d oneModeDir) Rename(name string, _ fsys.Dir, as string) error {
	return d.Dir.Rename(name, d.Dir, as)
}
func (d oneModeDir) Link(name string, _ fsys.Dir, as string) error {
	return d.Dir.Link(name, d.Dir, as)
}

type oneModeFile struct{ fsys.File }

func (f oneModeFile) Chmod(fs.FileMode) error { return f.File.Chmod(0o755) }

func (b *bench) stat(rel string) *syscall.Stat_t {
	b.t.Helper()
	info, err := os.Stat(b.path(rel))
	must(b.t, err)
	return info.Sys().(*syscall.Stat_t)
}

func TestModeThatDoesNotStickIsReportedAndLeft(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePull, ModeBoth} {
		b := pushBench(t, mode)
		b.opt.PreserveMode = mode == ModeBoth
		once := func() (Status, error) {
			m := b.twoWay()
			m.disk = oneModeDisk{}
			err := m.Once(t.Context())
			return m.Status(), err
		}
		b.src.write(put("/p/page", "1"))
		if status, err := once(); err != nil || len(status.Notes) != 1 {
			t.Errorf("%s: a public file: %v, notes %q", mode, err, status.Notes)
		}
		b.src.write(putMode("/p/key", "1", 0o600))
		for range 3 {
			if _, err := once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "should have mode 0600, and has mode 0755") {
				t.Errorf("%s: %v", mode, err)
			}
		}
		if b.src.fetches != 2 {
			t.Errorf("%s: two writes were fetched %d times", mode, b.src.fetches)
		}
		if mode == ModeBoth {
			b.write("key", "edited")
			_, _ = once()
			_, _ = once()
			if f := b.src.files["/p/key"]; f.Mode != 0o600 || string(f.value) != "edited" {
				t.Errorf("the source has %q with mode %04o", f.value, f.Mode)
			}
		}
	}
}

func TestOwnerWhoseNumberChangesIsFollowed(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for _, mode := range []Mode{ModePull, ModeBoth} {
		b := pushBench(t, mode)
		b.opt.Owner = "root"
		var number atomic.Int64
		number.Store(stranger)
		m := b.twoWay()
		m.lookUp = func(string, string) (ids, error) { return ids{int(number.Load()), -1}, nil }
		b.src.write(put("/p/d/old", "1"))
		b.start(m)
		eventually(t, "start", func() bool { return m.Snapshot().Filled })
		number.Add(1)
		b.src.write(put("/p/new", "2"))
		eventually(t, "the new file", func() bool { return m.Status().Files == 2 && m.Status().State == StateOK })
		for _, rel := range []string{".", "d", "d/old", "new"} {
			if uid := b.stat(rel).Uid; uid != stranger+1 {
				t.Errorf("%s: %s belongs to %d", mode, rel, uid)
			}
		}
	}
}

func TestStagedFilesInheritFromTheirRealDirectory(t *testing.T) {
	t.Parallel()
	needRoot(t)
	for name, stage := range map[string]func(*Options){
		"check":    func(o *Options) { o.Check = []string{"true"} },
		"rollback": func(o *Options) { o.Trial = []string{"true"} },
		"swap":     func(o *Options) { o.Swap = SwapDirectory },
	} {
		b := newBench(t)
		stage(&b.opt)
		b.src.write(put("/p/private/key", "1"), put("/p/listed/key", "1"))
		b.mustOnce()
		must(t, os.Chown(b.path("private"), 0, stranger), os.Chmod(b.path("private"), 0o750|fs.ModeSetgid))
		if err := unix.Setxattr(b.path("listed"), "system.posix_acl_default", []byte(readerACL), 0); err != nil {
			t.Skip(err)
		}
		for _, text := range []string{"2", "3"} {
			b.src.write(putMode("/p/private/key", text, 0o640), put("/p/private/new"+text+"/key", text), put("/p/listed/new"+text, text))
			b.mustOnce()
			for _, rel := range []string{"private", "private/key", "private/new" + text + "/key"} {
				if gid := b.stat(rel).Gid; gid != stranger {
					t.Errorf("%s: %s has the group %d", name, rel, gid)
				}
			}
			if mode := b.stat("private").Mode & 0o7777; mode != 0o2750 {
				t.Errorf("%s: the directory has mode %04o", name, mode)
			}
			if _, err := unix.Getxattr(b.path("listed/new"+text), aclAttribute, nil); err != nil {
				t.Errorf("%s: the default ACL is not inherited: %v", name, err)
			}
		}
		b.expectSeen(b.src.tree())
	}
}
