package mirror

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
)

func TestWriterOfFollowsThePatterns(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/tls.key", "1"))
	for _, tc := range []struct {
		include, exclude []string
		written, left    string
	}{
		{[]string{"/tls.key"}, nil, "tls.key", "templates/tls.key"},
		{nil, []string{"*.tmpl"}, "d/a.conf", "d/a.tmpl"},
		{[]string{b.dir + "/d", "/p/tls.key"}, nil, "d/a.tmpl", "e/a.tmpl"},
		{nil, []string{"/d", strings.Repeat("long/", 1000)}, "d/a", ""}, // too long for the marker
		{nil, []string{"/d", "\xff"}, "d/a", ""},                        // JSON cannot hold it
		{[]string{"/tls.key"}, nil, ".syncagent-data-0123456789abcdef/tls.key", "a"},
		{nil, nil, "a", ""},
	} {
		b.opt.Include, b.opt.Exclude = tc.include, tc.exclude
		b.mustOnce()
		if WriterOf(b.path(tc.written)) == "" {
			t.Errorf("include %q: %s counts as safe", tc.include, tc.written)
		}
		if marker := WriterOf(b.path(tc.left)); tc.left != "" && marker != "" {
			t.Errorf("include %q: %s counts as mirrored", tc.include, tc.left)
		}
	}
}

// unwritableRoot is a disk on which nothing is renamed in one directory.
type unwritableRoot struct {
	fsys.OS
	root string
}

func (d unwritableRoot) OpenDir(path string) (fsys.Dir, error) {
	dir, err := d.OS.OpenDir(path)
	if err != nil || filepath.Clean(path) != d.root {
		return dir, err
	}
	return unwritableDir{dir}, nil
}

type unwritableDir struct{ fsys.Dir }

func (unwritableDir) Rename(string, fsys.Dir, string) error { return syscall.EACCES }

func TestMirrorWritesNothingThatItsMarkerDenies(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/d/a.conf", "1"), put("/p/d/a.tmpl", "1"))
	b.opt.Exclude = []string{"*.tmpl"}
	b.mustOnce()
	b.opt.Exclude = nil
	m := b.mirror()
	m.disk = unwritableRoot{root: b.dir}
	if err := m.Once(t.Context()); err == nil {
		t.Error("it runs with an outdated marker")
	}
	b.expect(map[string]string{"d/a.conf": "1"})
}
