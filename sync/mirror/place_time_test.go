package mirror

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"syncagent/internal/record"
)

func (b *bench) modTime(rel string) time.Time {
	b.t.Helper()
	info, err := os.Stat(b.path(rel))
	must(b.t, err)
	return info.ModTime()
}

// The application loads its file only if that is newer than the last one, as BIND does.
func TestNewContentIsNewerThanTheFileThatItReplaces(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		opt   Options
		clock time.Duration // of the author
	}{
		"files":       {Options{}, -time.Hour},
		"swap":        {Options{Swap: SwapDirectory}, -time.Hour},
		"both":        {Options{Mode: ModeBoth}, -time.Hour},
		"one file":    {Options{File: "zone"}, -time.Hour},
		"clock ahead": {Options{}, 3 * time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.opt.Swap, b.opt.Mode, b.opt.File = c.opt.Swap, c.opt.Mode, c.opt.File
			b.src.hlc = record.HLCFromMilli(time.Now().Add(c.clock).UnixMilli())
			loaded := b.dir + ".loaded"
			b.opt.Trial = []string{"sh", "-c", `find -H "$0" -newer "$1" -exec cp -p {} "$1" ';'; ! grep -q bad "$1"`, b.path("zone"), loaded}
			edit := func(text string) {
				b.write("zone", text)
				must(t, os.WriteFile(loaded, []byte(text), 0o644), os.Chtimes(loaded, time.Time{}, b.modTime("zone")))
			}
			expect := func(after, want string) {
				t.Helper()
				err := b.twoWay().Once(t.Context())
				if got, _ := os.ReadFile(loaded); string(got) != want {
					t.Fatalf("after %s the application has %q: %v", after, got, err)
				}
			}
			edit("stock")
			b.src.write(put("/p/zone", "good"))
			expect("the takeover", "good")
			b.src.write(put("/p/zone", "bad"))
			expect("the rollback", "good")
			b.src.write(put("/p/zone", "good"))
			expect("a restore of the value", "good")
			b.src.write(put("/p/zone", "repaired"))
			expect("the repair", "repaired")
			if c.opt.Mode != ModeBoth {
				edit("edited")
				expect("an edit", "repaired")
			}
		})
	}
}

func TestOrdinaryChangeHasTheTimeOfItsWrite(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/d/a", "1"))
		b.mustOnce()
		at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
		b.src.hlc = record.HLCFromMilli(at.UnixMilli())
		b.src.write(put("/p/d/a", "2"))
		b.mustOnce()
		must(t, os.Chmod(b.path("d/a"), 0o600))
		b.mustOnce()
		if got := b.modTime("d/a"); !got.Equal(at) {
			t.Errorf("swap %s: %v", swap, got)
		}
	}
}

func TestTimeFarAheadIsNotPassedOn(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("a", "stock")
	wrong := time.Now().AddDate(10, 0, 0)
	must(t, os.Chtimes(b.path("a"), wrong, wrong))
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	if got := b.modTime("a"); !got.Before(wrong) {
		t.Error(got)
	}
}

// An edit has lost a conflict, and each rollback of the winner puts it back with a new time.
func TestTimeOfARollbackIsNoEdit(t *testing.T) {
	t.Parallel()
	b := pushBench(t, ModeBoth)
	b.opt.ConflictCopy = "here"
	b.src.write(put("/p/a", "first"))
	b.push()
	b.write("a", "earlier edit")
	must(t, os.Chtimes(b.path("a"), time.Time{}, time.Now().Add(-time.Minute)))
	b.src.write(put("/p/a", "later edit"))
	b.opt.Trial = []string{"false"}
	for range 3 {
		_ = b.twoWay().Once(t.Context())
	}
	copies, _ := filepath.Glob(b.path("a.conflict-*"))
	if got := b.src.tree()["a"]; got != "later edit" || len(copies) != 1 {
		t.Errorf("the source has %q, and the copies are %q", got, copies)
	}
}

func TestFileOfASavepointIsNewerThanThatOfItsTrial(t *testing.T) {
	t.Parallel()
	for _, swaps := range [][2]Swap{{SwapFiles, SwapFiles}, {SwapFiles, SwapDirectory}, {SwapDirectory, SwapFiles}, {SwapDirectory, SwapDirectory}} {
		b := newBench(t)
		b.opt.Swap = swaps[0]
		b.src.write(put("/p/d/a", "1"), put("/p/same", "1"))
		b.mustOnce()
		b.opt.Swap = swaps[1]
		b.src.write(put("/p/d/a", "2"))
		b.tryOut(false)
		tried, same := b.modTime("d/a"), b.modTime("same")
		_, err := StateDir(b.state).Restore()
		if err != nil || !b.modTime("d/a").After(tried) || !b.modTime("same").Equal(same) {
			t.Errorf("%v: the times are %v and %v: %v", swaps, b.modTime("d/a"), b.modTime("same"), err)
		}
	}
}
