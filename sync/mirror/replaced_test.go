package mirror

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"syncagent/sync/mirror/internal/layout"
)

// What was in a directory before the mirror is kept once, with its mode, outside of the directory, and goes after a month.
func TestReplacedFilesOfOthersAreKeptOnce(t *testing.T) {
	t.Parallel()
	for name, swap := range map[string]Swap{"files": SwapFiles, "swap": SwapDirectory} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.opt.Swap = swap
			b.write("key", "mine")
			b.write("same", "1")
			if err := os.Chmod(b.path("key"), 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink("/etc/hostname", b.path("link")); err != nil {
				t.Fatal(err)
			}
			want := map[string]string{"key": "mine", "link": fs.ModeSymlink.String()}
			b.src.write(put("/p/key", "theirs"), put("/p/same", "1"), put("/p/new", "2"), put("/p/link", "3"))
			if swap == SwapFiles {
				b.write("d/conf", "also mine")
				want["d/conf"] = "also mine"
				b.src.write(put("/p/d/conf", "theirs"))
				if got := steps(t, b.mirror()); got != "replace /p/d/conf, replace /p/key, replace /p/link, write /p/new" {
					t.Errorf("it would %s", got)
				}
			}
			m := b.mirror()
			old := filepath.Join(b.state, m.state().Name(".replaced-")+"20200102T030405Z")
			if err := os.MkdirAll(old, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := m.Once(t.Context()); err != nil {
				t.Fatal(err)
			}
			b.expectSeen(b.src.tree())
			kept := m.Status().Replaced
			if got, err := readTree(kept); err != nil || !maps.Equal(got, want) {
				t.Errorf("kept are %s, %v", show(got), err)
			}
			if info, err := os.Stat(filepath.Join(kept, "key")); err != nil || info.Mode() != fs.FileMode(0o600) {
				t.Errorf("the key is kept as %v, %v", info, err)
			}
			if _, err := os.Stat(old); !os.IsNotExist(err) {
				t.Errorf("what was kept for a month is still there: %v", err)
			}
			b.src.write(put("/p/key", "newer"))
			b.write("same", "edited")
			m = b.mirror()
			if err := m.Once(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got, _ := readTree(kept); !maps.Equal(got, want) {
				t.Errorf("later %s are kept", show(got))
			}
			if got, _ := readTree(m.Status().Replaced); !maps.Equal(got, map[string]string{"same": "edited"}) {
				t.Errorf("the status leads to %s", show(got))
			}
		})
	}
}

// Old keys must not stay for ever because their mirror was renamed.
func TestReplacedFilesOfGoneMirrorsEnd(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	month := time.Now().Add(-31 * 24 * time.Hour)
	for name, stays := range map[string]bool{
		"web-1.replaced-" + month.UTC().Format("20060102T150405Z"): false, "web-1.replaced-" + time.Now().UTC().Format("20060102T150405Z"): true,
		"web-1" + layout.GenerationPrefix + "0123456789abcdef": false, "web-1" + layout.PrevDir: false, "web-1.journal": true,
	} {
		dir := filepath.Join(state, name)
		if err := errors.Join(os.Mkdir(dir, 0o700), os.Chtimes(dir, month, month), DropReplaced(state)); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(dir); (err == nil) != stays {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := DropReplaced(filepath.Join(state, "none")); err != nil {
		t.Error(err)
	}
}

// No agent cleans the state directory of mirrors that run by themselves.
func TestOldGenerationOfAnotherMirrorEnds(t *testing.T) {
	t.Parallel()
	b, month := newBench(t), time.Now().Add(-31*24*time.Hour)
	old := filepath.Join(b.state, "web-1"+layout.GenerationPrefix+"0123456789abcdef")
	must(t, os.MkdirAll(old, 0o700), os.Chtimes(old, month, month))
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	if _, err := os.Stat(old); !os.IsNotExist(err) {
		t.Errorf("it is still there: %v", err)
	}
}

// keptFiles returns the contents of all replaced files that the mirror keeps, oldest first.
func (b *bench) keptFiles() (texts []string) {
	b.t.Helper()
	dirs, err := filepath.Glob(filepath.Join(b.state, "*.replaced-*"))
	must(b.t, err)
	for _, dir := range dirs {
		files, err := readTree(dir)
		must(b.t, err)
		texts = slices.AppendSeq(texts, maps.Values(files))
	}
	return texts
}

func TestEachReplacedFileHasItsOwnCopy(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/other", "1"))
	m := b.run()
	eventually(t, "start", func() bool { return m.Snapshot().Filled })
	want := []string{"first", "second", "third"}
	for _, text := range want {
		b.write("conf", text)
		b.src.write(put("/p/conf", "stored"))
		eventually(t, "replaced", func() bool { return m.Status().Files == 2 })
		b.src.write(del("/p/conf"))
		eventually(t, "removed", func() bool { return m.Status().Files == 1 })
	}
	if got := b.keptFiles(); !slices.Equal(got, want) {
		t.Errorf("kept are %q", got)
	}
}

func TestFailingChangeLeavesNoCopies(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Trial = []string{"false"}
	b.write("conf", "mine")
	b.src.write(put("/p/conf", "stored"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Errorf("error %v", err)
	}
	b.expect(map[string]string{"conf": "mine"})
	if got := b.keptFiles(); len(got) > 0 {
		t.Errorf("kept are %q", got)
	}
}

func TestSwapKeepsTheFileThatADirectoryReplaces(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.write("conf", "1")
	must(t, os.Symlink("/elsewhere", b.path("ssl")))
	b.src.write(put("/p/conf/a", "1"), put("/p/conf/b", "2"), put("/p/ssl/key", "3"))
	b.mustOnce()
	b.src.write(put("/p/conf/c", "4"))
	b.mustOnce()
	b.expectSeen(map[string]string{"conf/a": "1", "conf/b": "2", "conf/c": "4", "ssl/key": "3"})
	if got := slices.Sorted(slices.Values(b.keptFiles())); !slices.Equal(got, []string{"1", fs.ModeSymlink.String()}) {
		t.Errorf("kept are %q", got)
	}
}
