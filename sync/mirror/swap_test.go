package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"syncagent/internal/sys/pause"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

func swapBench(t *testing.T) *bench {
	t.Helper()
	b := newBench(t)
	b.opt.Swap = SwapDirectory
	return b
}

// seen reads the files as a program does that goes by their names; links that lead nowhere are listed. So is what cannot be read:
// a running mirror may move the generation away meanwhile.
func (b *bench) seen() map[string]string {
	b.t.Helper()
	got := map[string]string{}
	entries, err := os.ReadDir(b.dir)
	if err != nil {
		b.t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), layout.OwnPrefix) {
			continue
		}
		at, err := filepath.EvalSymlinks(b.path(e.Name()))
		if err != nil {
			got[e.Name()] = "leads nowhere"
			continue
		}
		tree, err := readTree(at)
		if err != nil {
			got[e.Name()] = err.Error()
			continue
		}
		for p, text := range tree {
			got[e.Name()+"/"+p] = text
		}
		if info, err := os.Stat(at); err == nil && info.Mode().IsRegular() {
			text, err := os.ReadFile(at)
			if err != nil {
				text = []byte(err.Error())
			}
			got[e.Name()] = string(text)
		}
	}
	return got
}

func (b *bench) expectSeen(want map[string]string) {
	b.t.Helper()
	if got := b.seen(); !maps.Equal(got, want) {
		b.t.Errorf("the names lead to something else:\n got %s\nwant %s", show(got), show(want))
	}
}

// generations counts the directories with one state each.
func (b *bench) generations() int {
	b.t.Helper()
	found, err := filepath.Glob(b.path(layout.GenerationPrefix + "*"))
	if err != nil {
		b.t.Fatal(err)
	}
	aside, err := filepath.Glob(filepath.Join(b.state, "*"+layout.GenerationPrefix+"*"))
	if err != nil {
		b.t.Fatal(err)
	}
	return len(found) + len(aside)
}

func TestSwapShowsTheSource(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"), put("/p/d/e/c", ""))
	b.mustOnce()
	b.expectSeen(map[string]string{"a": "1", "d/b": "2", "d/e/c": ""})
	before, err := os.Stat(b.path("d/b"))
	if err != nil {
		t.Fatal(err)
	}
	b.src.write(put("/p/a", "one"), del("/p/d/e/c"), put("/p/z/new", "new"))
	b.mustOnce()
	b.expectSeen(map[string]string{"a": "one", "d/b": "2", "z/new": "new"})
	if after, err := os.Stat(b.path("d/b")); err != nil || !os.SameFile(before, after) {
		t.Errorf("a file that did not change was written again (%v)", err)
	}
	link, err := os.Readlink(b.path(layout.LiveLink))
	if err != nil {
		t.Fatal(err)
	}
	b.mustOnce()
	if again, _ := os.Readlink(b.path(layout.LiveLink)); again != link {
		t.Error("an unchanged mirror shows another generation")
	}
	b.src.write(del("/p/a"), del("/p/d/b"), put("/p/d", "a file now"))
	b.mustOnce()
	b.expectSeen(map[string]string{"d": "a file now", "z/new": "new"})
}

func TestSwapRemovesOldGenerationsAfterAGrace(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	for i := range 4 {
		b.src.write(put("/p/a", fmt.Sprint(i)))
		b.mustOnce()
	}
	if n := b.generations(); n < 4 {
		t.Errorf("%d generations are left, some of them too early", n)
	}
	m := b.mirror()
	m.grace = 0
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	if n := b.generations(); n != 1 {
		t.Errorf("%d generations are left, want the one that is shown", n)
	}
	b.expectSeen(map[string]string{"a": "3"})
}

func TestOldGenerationsGoAfterSwappingHasEnded(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	b.opt.Swap = ""
	b.mustOnce()
	b.opt.Recheck = 20 * time.Millisecond
	m := b.mirror()
	m.grace = 2 * time.Second // so that the first pass usually has to leave them
	defer b.start(m)()
	eventually(t, "removed", func() bool { return b.generations() == 0 })
}

func TestSwapIsForPullOnly(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := swapBench(t)
		b.opt.Mode = mode
		if _, err := New(b.src, b.opt); err == nil || !strings.Contains(err.Error(), "only with mode pull") {
			t.Errorf("mode %s: %v", mode, err)
		}
	}
	b := newBench(t)
	b.opt.Swap = "links"
	if _, err := New(b.src, b.opt); err == nil || !strings.Contains(err.Error(), "want files or directory") {
		t.Errorf("%v", err)
	}
}

// A mirror that has files already goes over to swapping and back, and keeps files of others where they are.
func TestSwapBeginsAndEndsWithTheFilesThatAreThere(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"), put("/p/d/e/c", "3"), put("/p/x/y", "4"))
	b.mustOnce()
	b.write("foreign", "F")
	b.write("x/foreign", "F")
	b.opt.Swap = SwapDirectory
	if err := b.once(); err != nil && !errors.Is(err, ErrIncomplete) {
		t.Fatal(err)
	}
	b.expectSeen(map[string]string{"a": "1", "d/b": "2", "d/e/c": "3", "foreign": "F", "x/y": "4", "x/foreign": "F"})
	if info, err := os.Lstat(b.path("d")); err != nil || info.Mode()&fs.ModeSymlink == 0 {
		t.Errorf("d is no link: %v", err)
	}
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "a directory is in the way") {
		t.Errorf("x holds a file of others: %v", err)
	}
	if err := os.Remove(b.path("x/foreign")); err != nil {
		t.Fatal(err)
	}
	b.mustOnce()
	b.src.write(put("/p/d/b", "two"), put("/p/x/y", "four"))
	b.mustOnce()
	b.expectSeen(map[string]string{"a": "1", "d/b": "two", "d/e/c": "3", "foreign": "F", "x/y": "four"})
	b.opt.Swap = ""
	b.mustOnce()
	b.src.write(del("/p/d/e/c"))
	m := b.mirror()
	m.grace = 0
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "two", "foreign": "F", "x/y": "four"})
}

func TestSwapUndoesLocalChanges(t *testing.T) {
	t.Parallel()
	harms := map[string]func(b *bench) error{
		"file edited": func(b *bench) error { return os.WriteFile(b.path("a"), []byte("edited"), 0o644) },
		"name replaced": func(b *bench) error {
			return errors.Join(os.Remove(b.path("a")), os.WriteFile(b.path("a"), []byte("edited"), 0o644))
		},
		"name removed": func(b *bench) error { return os.Remove(b.path("a")) },
		"link turned": func(b *bench) error { // in one step, because a running mirror restores a missing link
			link := filepath.Join(b.t.TempDir(), "link")
			return errors.Join(os.Symlink(b.t.TempDir(), link), os.Rename(link, b.path(layout.LiveLink)))
		},
		"link removed":       func(b *bench) error { return os.Remove(b.path(layout.LiveLink)) },
		"generation removed": func(b *bench) error { return os.RemoveAll(b.shownDir()) },
		"version is a link": func(b *bench) error {
			d := b.shownDir()
			return errors.Join(os.Rename(d, d+".x"), os.Symlink(b.t.TempDir(), d))
		},
	}
	for name, harm := range harms {
		for _, running := range []bool{false, true} {
			t.Run(fmt.Sprint(name, " running ", running), func(t *testing.T) {
				b := swapBench(t)
				b.opt.Recheck = 20 * time.Millisecond
				b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
				b.mustOnce()
				if running {
					m := b.run()
					eventually(t, "ok", func() bool { return m.Status().State == StateOK })
				}
				if err := harm(b); err != nil {
					t.Fatal(err)
				}
				if !running {
					b.mustOnce()
					b.expectSeen(map[string]string{"a": "1", "d/b": "2"})
				}
				eventually(t, "undone", func() bool { return maps.Equal(b.seen(), map[string]string{"a": "1", "d/b": "2"}) })
			})
		}
	}
}

func (b *bench) shownDir() string {
	b.t.Helper()
	to, err := os.Readlink(b.path(layout.LiveLink))
	if err != nil {
		b.t.Fatal(err)
	}
	return b.path(to)
}

func TestSwapKeepsLocalChangesIfToldSo(t *testing.T) {
	t.Parallel()
	for _, drift := range []Drift{DriftKeep, DriftReport} {
		b := swapBench(t)
		b.opt.Drift = drift
		b.src.write(put("/p/a", "1"), put("/p/b", "2"), put("/p/c", "3"))
		b.mustOnce()
		if err := errors.Join(os.WriteFile(b.path("a"), []byte("edited"), 0o644), os.Remove(b.path("b")), os.WriteFile(b.path("b"), []byte("new"), 0o644)); err != nil {
			t.Fatal(err)
		}
		b.src.write(put("/p/c", "three"))
		if err := b.once(); (drift == DriftReport) != errors.Is(err, ErrIncomplete) {
			t.Errorf("%s: %v", drift, err)
		}
		b.expectSeen(map[string]string{"a": "edited", "b": "new", "c": "three"})
		b.src.write(put("/p/a", "one"), put("/p/b", "two"))
		b.mustOnce()
		b.expectSeen(map[string]string{"a": "one", "b": "two", "c": "three"})
	}
}

// What somebody puts into a version by way of a link goes along, and is never removed.
func TestSwapCarriesFilesOfOthers(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.opt.MaxDelete = 1
	b.src.write(put("/p/d/b", "1"))
	b.mustOnce()
	b.write("d/foreign", "F")
	b.src.write(put("/p/d/b", "2"), put("/p/d/foreign/x", "no room"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "a file is in the way") {
		t.Errorf("%v", err)
	}
	b.expectSeen(map[string]string{"d/b": "2", "d/foreign": "F"})
	b.src.write(del("/p/d/b"), del("/p/d/foreign/x"))
	b.mustOnce()
	b.expectSeen(map[string]string{"d/foreign": "F"})
}

func TestSwapLeavesDirectoriesOfOthers(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.write("d/foreign", "F")
	b.write("a", "mine")
	b.src.write(put("/p/a", "1"), put("/p/d/b", "2"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "/p/d/b: a directory is in the way") {
		t.Errorf("%v", err)
	}
	b.expectSeen(map[string]string{"a": "1", "d/foreign": "F"})
}

func TestSwapChecksAndGoesBack(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/a", "good"), put("/p/d/b", "1"))
	b.opt.Check = shell(`test "$(cat "$SYNCAGENT_STAGED/d/b")" != bad && cat "$SYNCAGENT_STAGED/a"`)
	b.opt.Trial = shell(`! grep -q fails "$SYNCAGENT_DIR/a" "$SYNCAGENT_DIR/d/"*`)
	b.mustOnce()
	was := map[string]string{"a": "good", "d/b": "1"}
	b.expectSeen(was)
	b.src.write(put("/p/d/b", "bad"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "check refused") {
		t.Errorf("%v", err)
	}
	b.expectSeen(was)
	b.src.write(put("/p/d/b", "fails"), del("/p/a"), put("/p/a/x", "new"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "check refused") {
		t.Errorf("the check reads a: %v", err)
	}
	b.opt.Check = nil
	if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "rolled back") {
		t.Errorf("%v", err)
	}
	b.expectSeen(was)
	b.src.write(put("/p/d/b", "2"))
	b.opt.Trial = shell("true")
	b.mustOnce()
	b.expectSeen(map[string]string{"a/x": "new", "d/b": "2"})
}

// update-ca-certificates trusts every certificate that it finds below the directory, cron runs no file that has two names.
func TestCommandsFindNoOldFile(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		swap  Swap
		trial bool
	}{{SwapDirectory, false}, {SwapDirectory, true}, {SwapFiles, true}} {
		if c.swap == SwapDirectory && c.trial && stateIsApart() {
			continue // the rollback needs the old generation, which cannot leave its mount
		}
		b := newBench(t)
		b.opt.Swap = c.swap
		found := b.dir + ".found"
		command := shell("find '" + b.dir + "' -type f -name '*.crt' -exec cat {} + > '" + found + "'; find '" + b.dir + "' -name '*.crt' -links +1 >> '" + found + "'")
		if c.trial {
			b.opt.Trial = command
		} else {
			b.opt.Triggers = trigger.New(trigger.Options{Specs: []trigger.Spec{{Name: "t", Path: "/p", Args: command, Timeout: time.Minute}}})
		}
		b.src.write(put("/p/good.crt", "good "), put("/p/stolen.crt", "stolen "), put("/p/renewed.crt", "old "))
		b.mustOnce()
		b.src.write(del("/p/stolen.crt"), put("/p/renewed.crt", "new "))
		b.mustOnce()
		got, err := os.ReadFile(found)
		if words := strings.Fields(string(got)); err != nil || len(words) != 2 || !slices.Contains(words, "good") || !slices.Contains(words, "new") {
			t.Errorf("%+v: the command found %q, %v", c, got, err)
		}
	}
}

// Cron skips files that have two names. Many of them are not copied before the commands start, but soon afterwards.
func TestSwapOfManyFilesLeavesEachOneName(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(manyOps(tree.FewShared + 20)...)
	b.mustOnce()
	shared := func() (n int) {
		for i := range tree.FewShared + 20 {
			info, err := os.Stat(b.path(fmt.Sprintf("m%d/f%d", i%3, i)))
			if err != nil || info.Sys().(*syscall.Stat_t).Nlink > 1 {
				n++
			}
		}
		return n
	}
	b.src.write(put("/p/new", "1"))
	m := b.mirror()
	m.grace = time.Hour
	must(t, m.Once(t.Context()))
	if n := shared(); n > 0 {
		t.Errorf("%d files have two names after a single run", n)
	}

	b.src.write(put("/p/newer", "2"))
	m = b.mirror()
	m.grace = time.Hour
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	ended := make(chan error)
	go func() { ended <- m.Run(ctx) }()
	defer func() { cancel(); <-ended }()
	for b.seen()["newer"] != "2" || shared() > 0 {
		if !pause.For(ctx, 50*time.Millisecond) {
			t.Fatalf("%d files of a running mirror keep two names", shared())
		}
	}
}

func TestSwapCopiesNoDirectoryBeforeItsCommand(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	const files = 20
	found := b.dir + ".found"
	b.opt.Trial = shell("find '" + b.dir + "' -type f -links +1 > '" + found + "'")
	b.src.write(manyOps(files)...)
	b.mustOnce()
	b.src.write(put("/p/new", "1"))
	b.mustOnce()
	linked, err := os.ReadFile(found)
	if n := strings.Count(string(linked), "\n"); err != nil || n < files {
		t.Errorf("%d of %d unchanged files were hard links when the command ran, %v", n, files, err)
	}
}

// A large change goes live although one of its paths changes all the time, and the source forgets what that had.
func TestSwapOfManyFilesWhileOneChanges(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	b := swapBench(t)
	for _, dir := range []string{"old", "new"} {
		var ops []op
		for i := range chunkFiles {
			ops = append(ops, put(fmt.Sprintf("/p/%s/%d", dir, i), "x"))
		}
		b.src.write(ops...)
	}
	b.src.write(put("/p/hot", "0"))
	b.src.onFetch = func(s *fakeSource, paths []string) {
		if slices.Contains(paths, "/p/old/0") {
			s.write(put("/p/hot", "1"))
			clear(s.past)
		}
	}
	b.mustOnce()
	if n := len(b.seen()); n != 2*chunkFiles+1 {
		t.Errorf("%d files are shown", n)
	}
}

func TestOldGenerationsGoWhenTheMirrorStops(t *testing.T) {
	t.Parallel()
	b := swapBench(t)
	b.src.write(put("/p/a", "1"), put("/p/secret", "1"))
	m := b.mirror()
	m.grace = time.Hour
	stop := b.start(m)
	eventually(t, "start", func() bool { return m.Snapshot().Filled })
	b.src.write(del("/p/secret"))
	eventually(t, "removed", func() bool { return m.Status().Files == 1 })
	stop()
	if n := b.generations(); n != 1 {
		t.Errorf("%d generations", n)
	}
	b.expectSeen(map[string]string{"a": "1"})
}

// privateRoot returns a bench whose directory only its owner may enter, and whose state directory everybody may. It has an old
// generation.
func privateRoot(t *testing.T) *bench {
	t.Helper()
	b := swapBench(t)
	top := filepath.Dir(b.dir)
	must(t, os.Mkdir(b.dir, 0o700), os.Mkdir(b.state, 0o700), os.Chmod(b.state, 0o755), os.Chmod(top, 0o755), os.Chmod(filepath.Dir(top), 0o755))
	must(t, os.Chmod(filepath.Dir(b.state), 0o755))
	for at := top; at != "/"; at = filepath.Dir(at) {
		if info, err := os.Stat(at); err != nil || info.Mode()&0o011 == 0 {
			t.Skip("temporary directories are private")
		}
	}
	b.src.write(put("/p/a", "1"), put("/p/secret", "1"))
	b.mustOnce()
	b.src.write(del("/p/secret"))
	b.mustOnce()
	return b
}

func TestOldGenerationIsNoMoreExposed(t *testing.T) {
	t.Parallel()
	b := privateRoot(t)
	if found, _ := filepath.Glob(b.state + "/*/secret"); len(found) > 0 {
		t.Errorf("everybody can read %s", found)
	}
}

func TestDropGenerationsLeavesOnlyTheLiveFiles(t *testing.T) {
	t.Parallel()
	b := privateRoot(t)
	backup := b.mirror().state().Path(b.mirror().state().Name(layout.PrevDir))
	b.write(layout.NextDir+"/secret", "1")
	must(t, os.Mkdir(backup, 0o700), os.WriteFile(backup+"/secret", nil, 0o600), DropGenerations(b.state, b.dir))
	if found, _ := filepath.Glob(filepath.Dir(b.dir) + "/*/*/secret"); len(found) > 0 {
		t.Errorf("left are %s", found)
	}
	b.expectSeen(map[string]string{"a": "1"})
}
