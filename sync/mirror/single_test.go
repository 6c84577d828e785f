package mirror

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/sync/mirror/internal/layout"
)

// single returns the options of a mirror of one file in the bench's directory.
func (b *bench) single(file string) Options {
	o := b.opt
	o.File = file
	return o
}

// A directory can have a mirror of its own, and mirrors of single files. None of them touches what the others have there.
func TestSingleFilesShareADirectory(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.MaxDelete = 1
	b.src.write(put("/p/a", "1"), put("/p/b", "2"), put("/p/c", "3"))
	whole := b.opt
	whole.Exclude = []string{"/a", "/b"}
	a, c := b.single("a"), b.single("b")
	a.Check = shell(`test "$(cat "$SYNCAGENT_STAGED/a")" != bad`)
	c.Trial = shell(`! grep -q bad "$SYNCAGENT_DIR/b"`)
	all := []Options{whole, a, c}
	round := func() (errs []error) {
		t.Helper()
		for _, b.opt = range all {
			errs = append(errs, b.once())
		}
		return errs
	}
	for range 2 { // the second finds markers and journals
		for i, err := range round() {
			if err != nil {
				t.Errorf("mirror %d: %v", i, err)
			}
		}
		b.expect(map[string]string{"a": "1", "b": "2", "c": "3"})
	}

	// What a crash of another mirror left is its own to remove, and so are its generations.
	for _, name := range []string{layout.TempName(), layout.GenerationPrefix + "0123456789abcdef"} {
		b.write(name, "x")
		b.opt = a
		b.mustOnce()
		if _, err := os.Stat(b.path(name)); err != nil {
			t.Error(err)
		}
		if err := os.Remove(b.path(name)); err != nil {
			t.Fatal(err)
		}
	}

	b.src.write(put("/p/a", "bad"), put("/p/b", "bad"), del("/p/c"))
	errs := round()
	if errs[0] != nil || errs[1] == nil || !strings.Contains(errs[1].Error(), "the check refused it") || errs[2] == nil || !strings.Contains(errs[2].Error(), "rolled back") {
		t.Errorf("errors %v", errs)
	}
	b.expect(map[string]string{"a": "1", "b": "2"})
	if left, err := filepath.Glob(b.path(".syncagent*")); err != nil || len(left) != 3 { // a marker each
		t.Errorf("left over: %v, %v", left, err)
	}

	// Without its journal a mirror of one file takes no other for its own.
	b.src.write(put("/p/a", "4"), del("/p/b"))
	if err := os.RemoveAll(b.state); err != nil {
		t.Fatal(err)
	}
	b.write("foreign", "x")
	b.opt = a
	m := b.mirror()
	if err := m.Once(t.Context()); err != nil || m.Status().Files != 1 {
		t.Errorf("%d files, %v", m.Status().Files, err)
	}
	b.expect(map[string]string{"a": "4", "b": "2", "foreign": "x"})
}

// A file keeps its owner and group, unless there are others in the options.
func TestSingleFileKeepsItsOwner(t *testing.T) {
	t.Parallel()
	if os.Geteuid() != 0 {
		t.Skip("needs root")
	}
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.write("a", "old")
	for _, tc := range []struct{ owner, group, want string }{{"", "", "65534 65533"}, {"", "7", "65534 7"}, {"8", "", "8 7"}} {
		if tc.want == "65534 65533" {
			if err := os.Chown(b.path("a"), 65534, 65533); err != nil {
				t.Fatal(err)
			}
		}
		b.opt = b.single("a")
		b.opt.Owner, b.opt.Group = tc.owner, tc.group
		b.mustOnce()
		b.src.write(put("/p/a", tc.want))
		b.mustOnce()
		info, err := os.Stat(b.path("a"))
		if err != nil {
			t.Fatal(err)
		}
		st := info.Sys().(*syscall.Stat_t)
		if got := fmt.Sprint(st.Uid, " ", st.Gid); got != tc.want {
			t.Errorf("owner %q, group %q: got %s, want %s", tc.owner, tc.group, got, tc.want)
		}
	}
}

// Files of one name may lie in a directory and below it.
func TestSingleFilesOfOneName(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"))
	b.opt = b.single("a")
	b.mustOnce()
	b.opt.Dir = filepath.Join(b.opt.Dir, "below", "it")
	b.mustOnce()
	if text, err := os.ReadFile(filepath.Join(b.opt.Dir, "a")); string(text) != "1" {
		t.Error(string(text), err)
	}
}

func TestSingleFileOptions(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	for _, file := range []string{"a/b", "..", ".syncagent-x", "/a"} {
		if _, err := New(b.src, b.single(file)); err == nil {
			t.Errorf("%q was taken", file)
		}
	}
	for _, change := range []func(*Options){func(o *Options) { o.Mode = ModeBoth }, func(o *Options) { o.Swap = SwapDirectory }} {
		o := b.single("a")
		change(&o)
		if _, err := New(b.src, o); err == nil {
			t.Errorf("taken: mode %s, swap %s", o.Mode, o.Swap)
		}
	}
}

// Only the file itself wakes the mirror, whatever else happens in its directory.
func TestSingleFileComesBack(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("sub/other", "x")
	b.src.write(put("/p/a*", "1"), put("/p/b", "2"))
	b.opt = b.single("a*")
	m := b.run()
	eventually(t, "written", func() bool { return m.Status().State == StateOK })
	if p, mirrored := m.Progress("/p/a*"); !mirrored || p.Missing || !p.Fault.IsZero() {
		t.Errorf("progress %+v, %v", p, mirrored)
	}
	if _, mirrored := m.Progress("/p/b"); mirrored {
		t.Error("another path counts")
	}
	b.write("a*", "edited")
	eventually(t, "restored", func() bool { got, _ := os.ReadFile(b.path("a*")); return string(got) == "1" })
	b.expect(map[string]string{"a*": "1", "sub/other": "x"})
}
