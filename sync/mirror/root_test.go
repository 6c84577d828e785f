package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
)

// filled returns a bench whose directory holds two mirrored files and a foreign one.
func filled(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
	b.mustOnce()
	b.write("foreign", "F")
	return b
}

func TestG8_RootThatIsNotWhatItWasHaltsTheMirror(t *testing.T) {
	t.Parallel()
	for name, harm := range map[string]func(b *bench) error{
		"marker of another prefix": func(b *bench) error {
			return os.WriteFile(b.path(layout.Marker), []byte(`{"id":"x","prefix":"/q"}`), 0o644)
		},
		"half marker": func(b *bench) error { return os.WriteFile(b.path(layout.Marker), []byte(`{"id":`), 0o644) },
		"a file": func(b *bench) error {
			return errors.Join(os.Rename(b.dir, b.dir+".x"), os.WriteFile(b.dir, nil, 0o644))
		},
		"a link": func(b *bench) error { return errors.Join(os.Rename(b.dir, b.dir+".x"), os.Symlink(b.dir+".x", b.dir)) },
		"marker is a link": func(b *bench) error {
			return errors.Join(os.Rename(b.path(layout.Marker), b.path("x")), os.Symlink("x", b.path(layout.Marker)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			b := filled(t)
			if err := harm(b); err != nil {
				t.Fatal(err)
			}
			b.src.write(del("/p/a"), put("/p/new", "3"))
			before, _ := readTree(b.dir)
			err := b.once()
			var halt *rootdir.HaltError
			if !errors.Is(err, ErrHalted) || !errors.As(err, &halt) || halt.Journal == "" {
				t.Fatalf("error %v, want a HaltError with its journal", err)
			}
			if name == "a link" && (halt.Behind != b.dir+".x" || !strings.HasSuffix(err.Error(), halt.Behind)) {
				t.Errorf("%v does not name the directory behind the link: %q", err, halt.Behind)
			}
			after, _ := readTree(b.dir)
			if show(before) != show(after) {
				t.Errorf("the halted mirror changed %s to %s", show(before), show(after))
			}
		})
	}
}

// Builds, deployments and programs that make two directories equal take the marker away, or the whole directory. A mirror
// continues then, in the directory that has its name now, also while it runs.
func TestRebuiltDirectoryIsFollowed(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]func(b *bench) error{
		"git clean": func(b *bench) error { return os.Remove(b.path(layout.Marker)) },
		"rsync --delete from another host": func(b *bench) error {
			return errors.Join(os.WriteFile(b.path("x"), []byte(`{"id":"x","prefix":"/p"}`), 0o644), os.Rename(b.path("x"), b.path(layout.Marker)))
		},
		"mv": func(b *bench) error {
			return errors.Join(os.Mkdir(b.dir+".new", 0o755), os.WriteFile(b.dir+".new/a", []byte("1"), 0o644),
				os.WriteFile(b.dir+".new/b", []byte("1"), 0o644), os.Rename(b.dir, b.dir+".old"), os.Rename(b.dir+".new", b.dir))
		},
	} {
		for _, mode := range []Mode{ModePull, ModePush, ModeBoth} {
			for _, running := range []bool{true, false} {
				t.Run(fmt.Sprint(name, " ", mode, " ", running), func(t *testing.T) {
					t.Parallel()
					b := pushBench(t, mode)
					b.write("a", "1")
					b.write("b", "1")
					b.src.write(put("/p/a", "1"), put("/p/b", "1"))
					b.push()
					m := b.twoWay()
					if running {
						b.start(m)
						eventually(t, "start", func() bool { return m.Status().State == StateOK })
					}
					if err := build(b); err != nil {
						t.Fatal(err)
					}
					if mode == ModePull {
						b.src.write(put("/p/b", "2"))
					} else {
						b.write("b", "2")
					}
					if !running {
						if got := steps(t, m); got != "write /p/b" && got != "put /p/b" && got != "replace /p/b" {
							t.Errorf("it would %s", got)
						}
						b.push()
					}
					want := map[string]string{"a": "1", "b": "2"}
					eventually(t, "both are equal", func() bool { return maps.Equal(b.src.tree(), want) && maps.Equal(b.treeOrNothing(), want) })
				})
			}
		}
	}
}

// A link in the path of the directory names the release in force. The mirror moves with it.
func TestReleaseLinkIsFollowed(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePull, ModePush, ModeBoth} {
		b := pushBench(t, mode)
		top := filepath.Dir(b.dir)
		release := func(n, file string) {
			t.Helper()
			dir := filepath.Join(top, n, "config")
			if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, file), []byte(n), 0o644),
				os.Symlink(n, filepath.Join(top, "next")), os.Rename(filepath.Join(top, "next"), filepath.Join(top, "current"))); err != nil {
				t.Fatal(err)
			}
		}
		release("1", "routes")
		b.dir = filepath.Join(top, "current", "config")
		b.opt.Dir = b.dir
		if mode != ModePush {
			b.src.write(put("/p/db", "secret"))
		}
		b.push()
		release("2", "routes")
		b.push()
		want := map[string]string{"routes": "2"}
		if mode != ModePush {
			want["db"] = "secret"
		}
		b.expect(want)
		if mode == ModePull {
			delete(want, "routes")
		}
		b.expectSource(want)
	}
}

func TestG8_RootSwappedWhileRunning(t *testing.T) {
	t.Parallel()
	b := filled(t)
	m := b.run()
	eventually(t, "ok", func() bool { return m.Status().State == StateOK })
	if err := errors.Join(os.Rename(b.dir, b.dir+".x"), os.Mkdir(b.dir, 0o755), os.WriteFile(b.path("a"), []byte("mine"), 0o644)); err != nil {
		t.Fatal(err)
	}
	b.src.write(del("/p/a"), put("/p/new", "3"))
	eventually(t, "halted", func() bool { return m.Status().State == StateHalted })
	b.expect(map[string]string{"a": "mine"})
	moved, err := readTree(b.dir + ".x")
	if err != nil || moved["a"] != "1" || moved["new"] != "" {
		t.Errorf("the moved root was changed: %s (%v)", show(moved), err)
	}
	up, err := fsys.OS{}.OpenDir(filepath.Dir(b.dir))
	if err == nil { // at one instant: an empty place would be filled again
		err = errors.Join(up.Exchange("out.x", up, "out"), up.Close())
	}
	if errors.Is(err, errors.ErrUnsupported) {
		t.Skipf("this file system cannot exchange two directories, so the root cannot come back at one instant: %v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	eventually(t, "going on when the root is back", func() bool { return m.Status().State == StateOK })
	b.expect(map[string]string{"d/b": "2", "new": "3", "foreign": "F"})
}

func TestRemovedJournalStartsAfreshAndRemovesNothing(t *testing.T) {
	t.Parallel()
	b := filled(t)
	if err := errors.Join(os.RemoveAll(b.dir), os.RemoveAll(b.state)); err != nil {
		t.Fatal(err)
	}
	b.mustOnce()
	b.expect(map[string]string{"a": "1", "d/b": "2"})
	if err := os.RemoveAll(b.state); err != nil {
		t.Fatal(err)
	}
	b.src.write(del("/p/a"), put("/p/d/b", "3"))
	if err := b.once(); !errors.Is(err, ErrRetained) {
		t.Errorf("nobody is told of the file that stays: %v", err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "3"})
}

func TestOtherPrefixHalts(t *testing.T) {
	t.Parallel()
	b := filled(t)
	b.opt.Prefix = "/q"
	if err := b.once(); !errors.Is(err, ErrHalted) || !strings.Contains(err.Error(), "/p") {
		t.Errorf("with a journal: %v", err)
	}
	b.opt.StateDir += "2"
	if err := b.once(); !errors.Is(err, ErrHalted) || !strings.Contains(err.Error(), "/p") {
		t.Errorf("without a journal: %v", err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "2", "foreign": "F"})
}

func TestSecondProcessIsRefused(t *testing.T) {
	t.Parallel()
	b := filled(t)
	m := b.run()
	eventually(t, "ok", func() bool { return m.Status().State == StateOK })
	if err := b.once(); !errors.Is(err, ErrBusy) {
		t.Errorf("same state directory: %v", err)
	}
	b.opt.StateDir += "2"
	if err := b.once(); !errors.Is(err, ErrBusy) {
		t.Errorf("other state directory: %v", err)
	}
}

func TestNestedMirrorsAreRefused(t *testing.T) {
	t.Parallel()
	b := filled(t)
	inner := newBench(t)
	inner.dir = b.path("foreign-dir")
	inner.opt.Dir = inner.dir
	if err := inner.once(); !errors.Is(err, ErrHalted) {
		t.Errorf("mirror inside a mirror: %v", err)
	}
	outer := newBench(t)
	outer.src.write(put("/p/out/a", "no"), put("/p/b", "yes"))
	outer.dir = filepath.Dir(b.dir)
	outer.opt.Dir = outer.dir
	if err := outer.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "another mirror") {
		t.Errorf("mirror around a mirror: %v", err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "2", "foreign": "F"})
	if _, err := os.Stat(filepath.Join(outer.dir, "b")); err != nil {
		t.Error(err)
	}
}

func TestNothingIsMadeIfTheSourceIsNotThere(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.fail(errors.New("no agent"))
	if err := b.once(); err == nil || !strings.Contains(err.Error(), "no agent") {
		t.Errorf("error %v", err)
	}
	if _, err := os.Lstat(b.dir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the directory was made: %v", err)
	}
}

func TestCheckDirs(t *testing.T) {
	t.Parallel()
	top := t.TempDir()
	if err := errors.Join(os.Mkdir(filepath.Join(top, "real"), 0o755), os.Symlink("real", filepath.Join(top, "link"))); err != nil {
		t.Fatal(err)
	}
	at := func(p string) string { return filepath.Join(top, p) }
	for _, c := range []struct {
		name         string
		roots, taken []string
		fault        string
	}{
		{"apart", []string{at("a"), at("b"), at("ab")}, []string{at("data"), at("conf/syncagent.yaml")}, ""},
		{"beside the config file", []string{at("conf/m")}, []string{at("conf/syncagent.yaml")}, ""},
		{"same", []string{at("a"), at("b/../a")}, nil, "overlaps with mirror"},
		{"inside", []string{at("a/b/c"), at("a")}, nil, "overlaps with mirror"},
		{"by a link", []string{at("link/x"), at("real")}, nil, "overlaps with mirror"},
		{"over the data", []string{at("a")}, []string{at("a/data")}, "which the agent uses"},
		{"in the data", []string{at("data/m")}, []string{at("data")}, "which the agent uses"},
		{"over the config", []string{at("conf")}, []string{at("conf/syncagent.yaml")}, "which the agent uses"},
		{"the whole machine", []string{"/"}, nil, "the root of the file system"},
	} {
		err := CheckDirs(c.roots, c.taken)
		if c.fault == "" && err != nil || c.fault != "" && (err == nil || !strings.Contains(err.Error(), c.fault)) {
			t.Errorf("%s: %v, want %q", c.name, err, c.fault)
		}
	}
}

func TestBadOptions(t *testing.T) {
	t.Parallel()
	good := Options{Prefix: "/p", Dir: "/x", StateDir: "/y"}
	for name, spoil := range map[string]func(*Options){
		"prefix": func(o *Options) { o.Prefix = "p" },
		"dir":    func(o *Options) { o.Dir = "" },
		"mode":   func(o *Options) { o.FileMode = 0o4755 },
		"owner":  func(o *Options) { o.Owner = "no such user" },
		"group":  func(o *Options) { o.Group = "no such group" },
		"delete": func(o *Options) { o.MaxDelete = -1 },
	} {
		o := good
		spoil(&o)
		if _, err := New(newFakeSource(), o); err == nil {
			t.Errorf("bad %s is accepted", name)
		}
	}
	if _, err := New(newFakeSource(), good); err != nil {
		t.Error(err)
	}
}

func TestStoppedRunReturnsSoon(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.fail(errors.New("no agent"))
	m := b.mirror()
	stop := b.start(m)
	eventually(t, "failing", func() bool { return m.Status().State == StateFailing })
	b.src.fail(nil)
	b.src.write(put("/p/a", "1"))
	eventually(t, "ok again", func() bool { return m.Status().State == StateOK })
	stop()
}

// networkDisk locks as NFS and SMB do: only what is open for writing.
type networkDisk struct{ fsys.OS }

func (d networkDisk) OpenDir(name string) (fsys.Dir, error) {
	f, err := d.OS.OpenDir(name)
	return networkFolder{f}, err
}

type networkFolder struct{ fsys.Dir }

func (f networkFolder) OpenLocked(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	if flag&os.O_RDWR == 0 {
		return nil, &fs.PathError{Op: "flock", Path: name, Err: syscall.EBADF}
	}
	return f.Dir.OpenLocked(name, flag, mode)
}

func (f networkFolder) Rename(name string, _ fsys.Dir, as string) error { // here only within one directory
	return f.Dir.Rename(name, f.Dir, as)
}

func TestDirectoryOnNetworkFileSystem(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "m")
	r, err := rootdir.Open(rootdir.Options{FS: networkDisk{}, Path: dir, Prefix: "/p", Owner: -1, Group: -1})
	if err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}
