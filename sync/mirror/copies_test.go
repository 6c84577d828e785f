package mirror

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"syncagent/internal/erasure"
	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/trigger"
)

// copiesOf returns what a mirror has of one path.
func copiesOf(t *testing.T, m *Mirror, path string) erasure.Copies {
	t.Helper()
	found, err := m.Copies(func(p string) bool { return p == path }, everyDir)
	must(t, err)
	return found
}

func uses(found erasure.Copies, v record.Version) bool {
	return slices.ContainsFunc(found.Uses, func(u erasure.Use) bool { return u.Version == v })
}

// filesWith returns the files of a mirror and of its state directory that have a text.
func (b *bench) filesWith(mark string) (files []string) {
	for _, top := range []string{b.dir, b.state} {
		_ = filepath.WalkDir(top, func(path string, e fs.DirEntry, err error) error { // the mirror may move files meanwhile
			if text, _ := os.ReadFile(path); err == nil && e.Type().IsRegular() && strings.Contains(string(text), mark) {
				files = append(files, path)
			}
			return nil
		})
	}
	return files
}

func TestG16_MirrorNamesAVersionUntilItsLastCopyIsGone(t *testing.T) {
	eachGuard(t, func(t *testing.T, g *guardedBench) {
		synctest.Test(t, func(t *testing.T) {
			g.t, g.opt.NoWatch, g.opt.Recheck = t, true, time.Hour
			time.Sleep(time.Until(time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC))) // files have real times, which must not lie in the future
			old := g.src.write(put("/p/site", "mark"))
			g.restart()
			g.await("site=mark")
			g.src.write(put("/p/site", "bad"))
			g.awaitStopped(1)
			g.stop()
			if found := copiesOf(t, g.mirror(), "/p/site"); !uses(found, old) || len(g.filesWith("mark")) == 0 {
				t.Fatalf("behind a stopped change, a mirror that does not run has %+v", found)
			}
			j := openTestJournal(t, g.m.journalPath) // as after a reboot, when a crash has interrupted the refill
			must(t, errors.Join(os.RemoveAll(g.dir), j.StartRefill(), j.Close()))
			if found := copiesOf(t, g.mirror(), "/p/site"); !uses(found, old) {
				t.Errorf("before its refill the mirror needs only %+v", found)
			}
			g.restart()
			g.await("site=mark")
			g.src.write(put("/p/site", "repaired"))
			g.awaitInTurn("site=repaired")
			for range generationGrace/time.Second + 2 {
				time.Sleep(time.Second)
				found := copiesOf(t, g.m, "/p/site")
				if files := g.filesWith("mark"); uses(found, old) || (len(files) > 0) != (len(found.Leftovers) > 0) {
					t.Fatalf("the old version is in %q, and the mirror says %+v", files, found)
				}
			}
			if files := g.filesWith("mark"); len(files) > 0 {
				t.Errorf("the old version stays in %q", files)
			}
		})
	})
}

func TestG16_MirrorNamesAVersionThatItIsFetching(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	v, m := b.src.write(put("/p/a", "1")), b.mirror()
	var during erasure.Copies
	var first sync.Once
	b.src.onFetch = func(*fakeSource, []string) { first.Do(func() { during = copiesOf(t, m, "/p/a") }) }
	must(t, m.Once(t.Context()))
	b.src.write(put("/p/a", "2"))
	must(t, m.Once(t.Context()))
	if after := copiesOf(t, m, "/p/a"); !uses(during, v) || uses(after, v) {
		t.Errorf("during the fetch %+v, and after the next one %+v", during, after)
	}
}

func TestG16_MirrorNamesTheVersionOfARollback(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	old := b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.src.write(put("/p/a", "2"))
	b.opt.Trial = []string{"trial"}
	m := b.mirror()
	var during erasure.Copies
	m.run = func(context.Context, trigger.Command, []byte, []string) trigger.Result {
		during = copiesOf(t, m, "/p/a")
		return trigger.Result{}
	}
	must(t, m.Once(t.Context()))
	if after := copiesOf(t, m, "/p/a"); !uses(during, old) || uses(after, old) || len(after.Leftovers) > 0 {
		t.Errorf("during the trial %+v, and afterwards %+v", during, after)
	}
}

func TestG16_GenerationsOfOtherChangesDelayNoErasure(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/d/a", "1"), put("/p/b", "1"))
	b.mustOnce()
	b.src.write(put("/p/b", "2"))
	b.mustOnce()
	m := b.mirror()
	if same, changed := copiesOf(t, m, "/p/d/a"), copiesOf(t, m, "/p/b"); len(same.Leftovers) != 0 || len(changed.Leftovers) != 1 {
		t.Errorf("of the same file %+v, and of the changed one %+v", same, changed)
	}
}

func TestG16_MirrorNamesFilesThatItsJournalLacks(t *testing.T) {
	t.Parallel()
	const stamp = "20300101T000000Z"
	for _, c := range []struct {
		in, file string // in the root, in the state directory, or among the mirror's own entries there
		leftover bool
	}{
		{"root", "d/key", false},
		{"root", "d/" + layout.TempName(), true},
		{"root", layout.NextDir + "/x", true},
		{"root", layout.PrevDir + "/x", true},
		{"root", layout.NewGeneration() + "/d/key", true},
		{"own", layout.PrevDir + "/x", true},
		{"own", ".replaced-" + stamp + "/d/key", false},
		{"own", ".lost.replaced-" + stamp + "/d/key", false},
		{"own", displaced.DirName + "/label/d/key", false},
		{"state", savepoint.EditsDir + "/" + stamp + "/d/key", false},
		{"state", ".savepoint/files/1", true},
	} {
		b := newBench(t)
		b.src.write(put("/p/d/own", "1"))
		b.mustOnce()
		m := b.mirror()
		file := map[string]string{"root": b.path(c.file), "own": m.state().Path(m.state().Name(c.file)), "state": m.state().Path(c.file)}[c.in]
		must(t, os.MkdirAll(filepath.Dir(file), 0o700))
		must(t, os.WriteFile(file, []byte("mark"), 0o600))
		found := copiesOf(t, m, "/p/d/key")
		named, others := found.SetAside, found.Leftovers
		if c.leftover {
			named, others = others, named
		}
		if len(named) != 1 || !strings.HasPrefix(file, named[0]) || len(others) > 0 {
			t.Errorf("%s: %+v", file, found)
		}
		if found := copiesOf(t, m, "/p/d/own"); len(found.SetAside) > 0 || len(found.Uses) != 1 {
			t.Errorf("%s counts for another path: %+v", file, found)
		}
	}
}

// plant writes a file of another program into the directory of the mirror.
func (b *bench) plant(rel string) {
	must(b.t, os.MkdirAll(filepath.Dir(b.path(rel)), 0o700))
	must(b.t, os.WriteFile(b.path(rel), []byte("mark"), 0o600))
}

func TestG16_MirrorNamesUnmanagedFilesInSubdirectories(t *testing.T) {
	t.Parallel()
	for _, swap := range []bool{false, true} {
		b := newBench(t)
		if swap {
			b = swapBench(t)
		}
		b.src.write(put("/p/d/e/own", "1"))
		b.mustOnce()
		for _, rel := range []string{"old/key", "old/deeper/still/key", "d/key", "d/e/key", "d/e/f/key"} {
			b.plant(rel)
			found := copiesOf(t, b.mirror(), "/p/"+rel)
			if len(found.SetAside) != 1 || !strings.HasSuffix(found.SetAside[0], "/"+rel) {
				t.Fatalf("swap %t, %s: %+v", swap, rel, found)
			}
			must(t, os.Remove(found.SetAside[0]))
		}
	}
}

func TestSearchForCopiesSkipsForeignTrees(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Exclude = []string{"excluded"}
	b.src.write(put("/p/own", "1"))
	b.mustOnce()
	b.plant("excluded/key")
	b.plant("closed/file")
	must(t, os.Chmod(b.path("closed"), 0))
	defer func() { must(t, os.Chmod(b.path("closed"), 0o700)) }()
	must(t, os.Symlink(".", b.path("loop")))
	found, err := b.mirror().Copies(func(path string) bool {
		if strings.HasPrefix(path, "/p/excluded/") || strings.HasPrefix(path, "/p/loop/") {
			t.Errorf("it looks at %s", path)
		}
		return false
	}, everyDir)
	if err != nil || len(found.SetAside) > 0 {
		t.Errorf("got %+v, %v", found, err)
	}
}

func TestSearchForCopiesEntersOnlyDirectoriesAboveAWantedPath(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/own", "1"))
	b.mustOnce()
	for _, rel := range []string{"old/key", "old/large/file", "large/file"} {
		b.plant(rel)
	}
	wanted := func(path string) bool {
		if strings.Contains(path, "/large/") {
			t.Errorf("it looks at %s", path)
		}
		return path == "/p/old/key"
	}
	found, err := b.mirror().Copies(wanted, func(prefix string) bool { return record.Covers(prefix, "/p/old/key") })
	if err != nil || !slices.Equal(found.SetAside, []string{b.path("old/key")}) {
		t.Errorf("got %+v, %v", found, err)
	}
}
