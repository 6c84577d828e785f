package mirror

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
)

func TestEverybodyCanReadMarkers(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.mustOnce()
	must(t, b.renderInto("text", "x").Once(t.Context()))
	b.write(fsys.MarkerOf("renamed"), "a secret")
	modes := map[string]uint32{layout.Marker: 0o644, fsys.MarkerOf("text"): 0o644, fsys.MarkerOf("renamed"): 0o600}
	for name := range modes {
		must(t, os.Chmod(b.path(name), 0o600))
	}
	b.mustOnce()
	for name, want := range modes {
		if got := b.stat(name).Mode & 0o777; got != want {
			t.Errorf("%s has mode %o", name, got)
		}
	}
}

func TestOnlyAWriterOfTheMarkerBlocksAMirror(t *testing.T) {
	for name, tc := range map[string]struct {
		flag, lock int
		want       error
	}{
		"a mirror of any release":         {os.O_RDWR, syscall.LOCK_EX, ErrBusy},
		"a reader":                        {os.O_RDONLY, syscall.LOCK_SH, nil},
		"a reader with an exclusive lock": {os.O_RDONLY, syscall.LOCK_EX, nil},
	} {
		b := newBench(t)
		b.mustOnce()
		f, err := os.OpenFile(b.path(layout.Marker), tc.flag, 0)
		must(t, err)
		must(t, syscall.Flock(int(f.Fd()), tc.lock))
		if err := b.once(); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v", name, err)
		}
		must(t, f.Close())
	}
}

// unprivilegedDisk lets not even root lock a read-only file for writing.
type (
	unprivilegedDisk struct{ fsys.OS }
	unprivilegedDir  struct{ fsys.Dir }
)

func (d unprivilegedDisk) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	return unprivilegedDir{dir}, err
}

func (d unprivilegedDir) Rename(name string, to fsys.Dir, as string) error {
	return d.Dir.Rename(name, to.(unprivilegedDir).Dir, as)
}

func (d unprivilegedDir) OpenLocked(name string, flag int, mode fs.FileMode) (fsys.File, error) {
	if info, err := d.Lstat(name); err == nil && flag == os.O_RDWR && info.Mode()&0o200 == 0 {
		return nil, fs.ErrPermission
	}
	return d.Dir.OpenLocked(name, flag, mode)
}

// Root has run the mirror once, in a directory that belongs to the agent.
func TestMirrorWithTheMarkerOfAnotherUserKeepsOthersOut(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.mustOnce()
	must(t, os.Chmod(b.path(layout.Marker), 0o444))
	first, err := rootdir.Open(rootdir.Options{FS: unprivilegedDisk{}, Path: b.dir, Prefix: "/p"})
	must(t, err)
	if err := b.once(); !errors.Is(err, ErrBusy) {
		t.Errorf("the second mirror: %v", err)
	}
	must(t, first.Check(), first.Close())
}

// endedBench has had a mirror of /p in the subdirectory in. Ended are its options.
func endedBench(t *testing.T) (b *bench, ended Options) {
	b = newBench(t)
	b.src.write(put("/p/a", "1"), put("/p/sub/b", "2"), put("/q/in/c", "3"))
	b.opt.Dir = b.path("in")
	b.mustOnce()
	must(t, EndClaim(b.state, "/p", b.opt.Dir))
	return b, b.opt
}

func TestOthersCanUseAReleasedDirectory(t *testing.T) {
	t.Parallel()
	for _, dir := range []string{"in", "in/sub", "."} {
		for _, state := range []string{"", "-other"} {
			b, _ := endedBench(t)
			b.opt.Prefix, b.opt.Dir, b.opt.StateDir = "/q", b.path(dir), b.state+state
			_, _, err := b.mirror().Preview(t.Context())
			must(t, err)
			b.mustOnce()
			if b.text(dir+"/in/c") != "3" || b.text("in/a") != "1" || ClaimAt(b.opt.Dir) != ClaimsDirectory {
				t.Errorf("%s%s: %s", dir, state, show(b.files()))
			}
		}
	}
}

func TestReleasedDirectoryIsNotPublished(t *testing.T) {
	t.Parallel()
	b, _ := endedBench(t)
	b.src.write(del("/p/a"), del("/p/sub/b"), del("/q/in/c"))
	b.write("own", "x")
	b.opt.Dir, b.opt.Mode = b.dir, ModePush
	_ = b.twoWay().Once(t.Context()) // it names the directory as a problem
	b.expectSource(map[string]string{"own": "x"})
}

func TestMirrorThatIsMadeAgainKnowsItsFiles(t *testing.T) {
	t.Parallel()
	for _, otherBetween := range []bool{false, true} {
		b, ended := endedBench(t)
		if otherBetween {
			b.opt.Prefix, b.opt.StateDir = "/empty", b.state+"-other"
			b.mustOnce()
			must(t, EndClaim(b.opt.StateDir, b.opt.Prefix, b.opt.Dir))
		}
		b.src.write(del("/p/a"))
		b.opt = ended
		b.mustOnce()
		if _, stays := b.files()["in/a"]; stays || ClaimAt(ended.Dir) != ClaimsDirectory {
			t.Errorf("claim %d: %s", ClaimAt(ended.Dir), show(b.files()))
		}
	}
}

func TestSingleFileKeepsItsDirectoryUntilItsClaimEnds(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.opt.Include, b.opt.MaxDelete = onlyFile("a"), 1
	b.mustOnce()
	s := Single{StateDir: b.state, Path: "/p/a", File: b.path("a")}
	lost := Single{StateDir: t.TempDir(), Path: s.Path, File: s.File}
	neighbour := Single{StateDir: b.state, Path: "/p/b", File: b.path("b")}
	if !s.HasDirectory() || !lost.HasDirectory() || neighbour.HasDirectory() {
		t.Fatal(s.HasDirectory(), lost.HasDirectory(), neighbour.HasDirectory())
	}
	must(t, EndClaim(b.state, s.Path, b.dir))
	if s.HasDirectory() || !s.Shares() {
		t.Fatal("it still has the directory")
	}
	b.src.write(del("/p/a"))
	b.opt.File, b.opt.Value = "a", true
	b.mustOnce()
	b.expect(map[string]string{})
	if HasMarker(b.dir) {
		t.Error("the marker of the directory stays")
	}
}

func TestValueAndTemplateTakeAFileFromEachOther(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "stored"))
	b.opt.File, b.opt.Value = "a", true
	for range 2 {
		must(t, b.renderInto("a", "rendered").Once(t.Context()))
		b.expect(map[string]string{"a": "rendered"})
		b.mustOnce()
		b.expect(map[string]string{"a": "stored"})
	}
	if rendered, _ := Rendered(b.path("a")); rendered {
		t.Error("a value counts as rendered")
	}
}

func TestSharedDirectoryIsFilledAgainInAnyOrder(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"), put("/q/b", "2"))
	whole, single := b.opt, b.single("b")
	single.Prefix, single.Value = "/q", true
	for _, order := range [][]Options{{whole, single}, {single, whole}, {whole, single}} {
		must(t, os.RemoveAll(b.dir))
		for _, b.opt = range order {
			b.mustOnce()
		}
		b.expect(map[string]string{"a": "1", "b": "2"})
	}
}

func TestFileOfAnEndedMirrorIsUnmanaged(t *testing.T) {
	t.Parallel()
	b, _ := endedBench(t)
	b.opt.Prefix, b.opt.Dir = "/q", b.dir
	m := b.run()
	eventually(t, "filled", func() bool { return m.Snapshot().Filled })
	if p, _ := m.Progress("/q/in/a"); !p.Unmanaged {
		t.Errorf("%+v", p)
	}
}

func TestFileThatASingleRunHasLeftIsUnmanaged(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"), put("/q/b", "2"))
	whole, same, other := b.opt, b.single("a"), b.single("b")
	same.Value, other.Value, other.Prefix = true, true, "/q"
	for _, b.opt = range []Options{same, other} {
		b.mustOnce()
	}
	b.src.write(del("/p/a"))
	b.opt = whole
	m := b.run()
	eventually(t, "filled", func() bool { return m.Snapshot().Filled })
	for path, want := range map[string]bool{"/p/a": true, "/p/b": false} {
		if p, _ := m.Progress(path); p.Unmanaged != want {
			t.Errorf("%s: %+v", path, p)
		}
	}
}
