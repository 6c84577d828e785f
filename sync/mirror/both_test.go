package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"syncagent/internal/record"
	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/layout"
)

func TestBothWays(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.write(put("/p/theirs", "T"), put("/p/same", "S"))
	b.write("ours", "O")
	b.write("same", "S")
	b.push()
	all := map[string]string{"theirs": "T", "same": "S", "ours": "O"}
	b.expect(all)
	b.expectSource(all)
	if n := len(b.src.history["/p/same"]); n != 1 {
		t.Error("an equal file was put")
	}
	b.src.write(del("/p/theirs"), put("/p/ours", "by them"))
	if err := os.Remove(b.path("same")); err != nil {
		t.Fatal(err)
	}
	b.push()
	b.expect(map[string]string{"ours": "by them"})
	b.expectSource(map[string]string{"ours": "by them"})

	// An edit beats a removal, whichever side has it.
	b.write("x", "1")
	b.write("y", "1")
	b.push()
	b.write("x", "edited")
	b.src.write(del("/p/x"), put("/p/y", "edited"))
	if err := os.Remove(b.path("y")); err != nil {
		t.Fatal(err)
	}
	b.push()
	b.expect(map[string]string{"ours": "by them", "x": "edited", "y": "edited"})
	b.expectSource(map[string]string{"ours": "by them", "x": "edited", "y": "edited"})
}

func TestLaterOfTwoEditsWins(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		at   time.Duration // of the local edit, from the other one
		host string
		want map[string]string
	}{
		{time.Minute, "", map[string]string{"a": "local"}},
		{-time.Minute, "", map[string]string{"a": "remote"}},
		{-time.Minute, "h/1", map[string]string{"a": "remote", "copy": "local"}},
	} {
		b := pushBench(t, ModeBoth)
		b.opt.ConflictCopy = c.host
		b.write("a", "1")
		b.push()
		b.src.write(put("/p/a", "remote"))
		b.write("a", "local")
		when := time.Now().Add(c.at)
		if err := os.Chtimes(b.path("a"), when, when); err != nil {
			t.Fatal(err)
		}
		b.push()
		got := b.files()
		for p, text := range maps.Clone(got) {
			if strings.HasPrefix(p, "a.conflict-h-1-") {
				delete(got, p)
				got["copy"] = text
			}
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%v: %s", c, show(got))
		}
		if b.src.tree()["a"] != c.want["a"] {
			t.Errorf("%v: source %s", c, show(b.src.tree()))
		}
		if h := b.src.history["/p/a"]; c.host == "" && (!slices.Contains(h, "local") || !slices.Contains(h, "remote")) {
			t.Errorf("%v: an edit is lost: %q", c, h)
		}
	}
}

// The edit that loses goes into the history without ever being the value of the path: other hosts would write it to disk and run
// their commands for it.
func TestEditThatLosesIsNeverShown(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.write("a", "1")
	b.push()
	theirs := b.src.write(put("/p/a", "remote"))
	b.write("a", "local")
	if err := os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-time.Minute)); err != nil {
		t.Fatal(err)
	}
	b.push()
	b.expect(map[string]string{"a": "remote"})
	if now := b.src.files["/p/a"].Version; now.Write != theirs.Write {
		t.Errorf("the source has another version than the one that won: %s, not %s", now, theirs)
	}
	if h := b.src.history["/p/a"]; !slices.Contains(h, "local") {
		t.Errorf("the edit is lost: %q", h)
	}
}

// The history gets an edit that loses once, however often the file that won cannot be written.
func TestEditThatLosesIsAddedOnce(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.write("a", "1")
	b.push()
	b.src.write(put("/p/a", "remote"))
	b.write("a", "local")
	if err := os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-time.Minute)); err != nil {
		t.Fatal(err)
	}
	b.src.broken["/p/a"] = errors.New("damaged")
	for range 3 {
		if err := b.twoWay().Once(t.Context()); err == nil {
			t.Error("a damaged value is no error")
		}
	}
	delete(b.src.broken, "/p/a")
	b.push()
	b.expect(map[string]string{"a": "remote"})
	if h := b.src.history["/p/a"]; !slices.Equal(h, []string{"1", "remote", "local"}) {
		t.Errorf("the history has %q", h)
	}
}

// The history keeps values for a week after the version that won, so an edit that loses to an old version is kept as a file.
func TestEditThatLosesToAnOldVersionIsKept(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.src.clock, b.src.hlc = false, record.NewHLC(time.Now().Add(-10*24*time.Hour))
	b.write("a", "1")
	b.push()
	b.src.write(put("/p/a", "remote"))
	b.write("a", "local")
	if err := os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-11*24*time.Hour)); err != nil {
		t.Fatal(err)
	}
	m := b.twoWay()
	if err := m.Once(t.Context()); err != nil {
		t.Fatal(err)
	}
	b.expect(map[string]string{"a": "remote"})
	if got, err := os.ReadFile(filepath.Join(m.Status().Replaced, "a")); err != nil || string(got) != "local" {
		t.Errorf("%q is kept: %v", got, err)
	}
}

// Three directories with one source, random edits, removals and mirrors that run in any order, some of them cut off: in
// the end all are equal, and every edit that a mirror could have seen is in the tree or in the history.
func TestModel_ThreeDirectoriesBecomeEqualAndNoEditIsLost(t *testing.T) {
	t.Parallel()
	seed := testkit.Seed(t)
	r := rand.New(rand.NewPCG(seed, 0))
	for run := range 4 * *rounds {
		first := pushBench(t, ModeBoth)
		benches := []*bench{first}
		for range 2 {
			b := newBench(t)
			b.src, b.opt.Mode = first.src, ModeBoth
			benches = append(benches, b)
		}
		for _, b := range benches {
			b.opt.MaxDelete = 1
			if run%2 == 1 {
				b.opt.ConflictCopy = "h"
			}
			b.push() // files from before the first run are no edits
		}
		seen := map[string]string{} // value -> path
		n := 0
		for range 40 {
			b := benches[r.IntN(3)]
			rel := []string{"a", "b", "c", "d/e", "d/f", "g/h/i"}[r.IntN(6)]
			switch r.IntN(4) {
			case 0:
				if err := os.Remove(b.path(rel)); err != nil && !errors.Is(err, os.ErrNotExist) {
					t.Fatal(err)
				}
			case 1:
				if err := os.Rename(b.path(rel), b.path("moved")); err != nil && !errors.Is(err, os.ErrNotExist) {
					t.Fatal(err)
				}
			default:
				n++
				b.write(rel, fmt.Sprint("edit ", n))
				if r.IntN(3) == 0 { // an editor that sets an old date
					when := time.Now().Add(-time.Duration(r.IntN(1000)) * time.Millisecond)
					if err := os.Chtimes(b.path(rel), when, when); err != nil {
						t.Fatal(err)
					}
				}
			}
			if r.IntN(3) > 0 {
				continue
			}
			who := benches[r.IntN(3)]
			before := who.treeOrNothing()
			ctx, cancel := context.WithCancel(context.Background())
			if r.IntN(4) == 0 {
				who.src.onFetch = func(*fakeSource, []string) { cancel() } // cut off in the middle
			}
			err := who.twoWay().Once(ctx)
			if err != nil && ctx.Err() == nil {
				t.Fatalf("seed %d, run %d: %v", seed, run, err)
			}
			after := who.treeOrNothing()
			for rel, text := range before {
				if err == nil || after[rel] != text { // the mirror has dealt with it
					seen[text] = rel
				}
			}
			who.src.onFetch = nil
			cancel()
		}
		for range 3 {
			for _, b := range benches {
				for rel, text := range b.treeOrNothing() {
					seen[text] = rel
				}
				b.push()
			}
		}
		want := first.src.tree()
		for _, b := range benches {
			got := b.files()
			maps.DeleteFunc(got, func(p, _ string) bool { return strings.HasSuffix(p, "/") })
			if !maps.Equal(got, want) {
				t.Fatalf("seed %d, run %d: directory %s, source %s", seed, run, show(got), show(want))
			}
		}
		var kept []string
		for _, h := range first.src.history {
			kept = append(kept, h...)
		}
		for text, rel := range seen {
			if strings.HasPrefix(text, "edit") && !slices.Contains(kept, text) {
				t.Fatalf("seed %d, run %d: %q of %s is lost", seed, run, text, rel)
			}
		}
	}
}

func (b *bench) treeOrNothing() map[string]string {
	got, err := readTree(b.dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		b.t.Fatal(err)
	}
	return got
}

// Tools that keep or fix the time of a file give several edits the same one.
func TestConflictCopiesOfTheSameTimeAreAllKept(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.ConflictCopy = "h"
	b.write("a", "1")
	b.push()
	when := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	want := map[string]string{}
	for n := range 3 {
		remote, local := fmt.Sprint("remote ", n), fmt.Sprint("local ", n)
		b.src.write(put("/p/a", remote))
		b.write("a", local)
		if err := os.Chtimes(b.path("a"), when, when); err != nil {
			t.Fatal(err)
		}
		b.push()
		want["a"], want[fmt.Sprintf("a.conflict-h-20260102T030405.%03d", n)] = remote, local
		b.expect(want)
	}
	b.push()
	b.expectSource(want)
}

// A pass makes the copy before it fetches the value that wins, so the next pass may find the copy already.
func TestConflictCopyIsMadeOnce(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.ConflictCopy = "h"
	b.write("a", "1")
	b.push()
	b.src.write(put("/p/a", "remote"))
	b.write("a", "local")
	if err := os.Chtimes(b.path("a"), time.Time{}, time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)); err != nil {
		t.Fatal(err)
	}
	b.src.broken["/p/a"] = errors.New("damaged")
	for range 3 {
		if err := b.twoWay().Once(t.Context()); err == nil {
			t.Error("a damaged value is no error")
		}
	}
	delete(b.src.broken, "/p/a")
	b.push()
	b.expect(map[string]string{"a": "remote", "a.conflict-h-20260102T030405.000": "local"})
}

// A local edit that comes while the source's version is on its way is not overwritten unseen.
func TestEditDuringAPassIsNotLost(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.write("a", "1")
	b.push()
	b.src.write(put("/p/a", "remote"))
	edited := false
	b.src.onFetch = func(*fakeSource, []string) {
		if !edited {
			edited = true
			b.write("a", "local")
			later := time.Now().Add(time.Minute)
			if err := os.Chtimes(b.path("a"), later, later); err != nil {
				t.Error(err)
			}
		}
	}
	b.push()
	b.expect(map[string]string{"a": "local"})
	b.expectSource(map[string]string{"a": "local"})
	if h := b.src.history["/p/a"]; !slices.Contains(h, "remote") {
		t.Errorf("history %q", h)
	}
}

func TestEditKeepsTheTimeToLive(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	end := time.Now().Add(time.Hour)
	b.src.write(put("/p/edited", "1").until(end), put("/p/narrowed", "1").until(end))
	b.push()
	b.write("edited", "2")
	must(t, os.Chmod(b.path("narrowed"), 0o600))
	b.push()
	for path, f := range b.src.files {
		if !f.Expires.Equal(end) || len(b.src.history[path]) != 2 {
			t.Errorf("%s expires at %v, after %q", path, f.Expires, b.src.history[path])
		}
	}
}

// A conflict copy is as private as the stricter of both edits, and expires with its original.
func TestConflictCopyIsNoMoreExposed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ local, stored, usual fs.FileMode }{{0o600, 0, 0}, {0o640, 0o604, 0}, {0o600, 0o600, 0o600}} {
		b := pushBench(t, ModeBoth)
		b.opt.ConflictCopy, b.opt.FileMode = "h", c.usual
		b.push()
		b.write("db.conf", "mine")
		old, end := time.Now().Add(-time.Minute), time.Now().Add(time.Hour)
		must(t, os.Chmod(b.path("db.conf"), c.local), os.Chtimes(b.path("db.conf"), old, old))
		b.src.write(putMode("/p/db.conf", "theirs", uint16(c.stored)).until(end))
		b.push()
		f := b.src.files["/p/"+layout.ConflictCopy("db.conf", "h", old)]
		if f.Mode != 0o600 || !f.Expires.Equal(end) {
			t.Errorf("%+v: the copy has mode %04o, and expires at %v", c, f.Mode, f.Expires)
		}
	}
}
