package mirror

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"syncagent/internal/test/testkit"
	"syncagent/sync/mirror/internal/plan"
)

func TestUndoSearch(t *testing.T) {
	t.Parallel()
	type has = func(path string) bool
	for name, c := range map[string]struct {
		undos  int
		passes func(has) bool
		want   string
	}{
		"one bad undo":               {1, func(h has) bool { return !h("0") }, "0"},
		"a failure that is over":     {1, func(has) bool { return true }, ""},
		"a check that always fails":  {500, func(has) bool { return false }, ""},
		"three among a thousand":     {1000, func(h has) bool { return !h("7") && !h("400") && !h("900") }, "7 400 900"},
		"a pair beside a bad undo":   {3, func(h has) bool { return h("0") == h("2") && !h("1") }, "1"},
		"bad edits and one bad undo": {4, func(h has) bool { return h("0") && h("3") && !h("1") }, "1"},
	} {
		var undos []plan.Item
		for n := range c.undos {
			undos = append(undos, plan.Item{Path: fmt.Sprint(n)})
		}
		runs := 0
		search := choreSearch{inTime: func() bool { return true }, passes: func(some []plan.Item) bool {
			runs++
			return c.passes(func(path string) bool { return slices.Contains(plan.Paths(some), path) })
		}}
		if got := strings.Join(plan.Paths(search.refused(undos)), " "); got != c.want || runs > maxSearchChecks+1 {
			t.Errorf("%s: %q stay after %d checks, want %q", name, got, runs, c.want)
		}
	}
}

func TestEveryKindOfEditStaysIfTheCheckNeedsIt(t *testing.T) {
	testkit.Slow(t)
	t.Parallel()
	edits := map[string]func(file string) error{
		"removal": os.Remove,
		"chmod":   func(file string) error { return os.Chmod(file, 0o755) },
		"write":   func(file string) error { return os.WriteFile(file, []byte("off"), 0o644) },
		"rename": func(file string) error {
			return errors.Join(os.WriteFile(file+"~", []byte("off"), 0o644), os.Rename(file+"~", file))
		},
	}
	for name, edit := range edits {
		for _, swap := range []Swap{SwapFiles, SwapDirectory} {
			t.Run(name+" "+string(swap), func(t *testing.T) {
				t.Parallel()
				b := newBench(t)
				purged := b.dir + ".purged"
				b.opt.Swap = swap
				b.opt.Check = shell(`cd "$SYNCAGENT_STAGED"; [ ! -e "$SYNCAGENT_DIR.purged" ] || [ -x plugin ] || ! grep -s loads plugin`)
				b.src.write(put("/p/plugin", "loads"), put("/p/other", "1"))
				b.mustOnce()
				must(t, os.WriteFile(purged, nil, 0o644), edit(b.path("plugin")))
				want := stateOf(b.dir) + " z=new"
				b.write("other", "2")
				b.src.write(put("/p/z", "new"))
				if err := b.once(); !errors.Is(err, ErrIncomplete) || !strings.Contains(err.Error(), "1, first /p/plugin: "+whyEditStays) {
					t.Errorf("error %v", err)
				}
				b.expectShown(want)
				must(t, os.Remove(purged))
				b.mustOnce()
				b.expectShown("other=1 plugin=loads z=new")
			})
		}
	}
}

// Another mirror may repair what the same check has failed for.
func TestNoEditStaysForAFailureThatEndsDuringTheSearch(t *testing.T) {
	t.Parallel()
	for failures := range 20 {
		runs := 0
		search := choreSearch{inTime: func() bool { return true }, passes: func([]plan.Item) bool {
			runs++
			return runs > failures
		}}
		if stay := search.refused([]plan.Item{{Path: "a"}, {Path: "b"}, {Path: "c"}}); len(stay) > 0 {
			t.Errorf("%v stay after %d failures", plan.Paths(stay), failures)
		}
	}
}

func TestSingleFileKeepsAnEditAndIsRefilled(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.File = "plugin"
	b.opt.Value = true
	b.opt.Check = shell(`[ ! -e '` + b.dir + `.purged' ] || ! grep -rs loads "$SYNCAGENT_STAGED"`)
	b.src.write(put("/p/plugin", "loads"))
	b.mustOnce()
	must(t, os.WriteFile(b.dir+".purged", nil, 0o644), os.Remove(b.path("plugin")))
	if err := b.once(); err == nil || !strings.Contains(err.Error(), whyEditStays) {
		t.Errorf("error %v", err)
	}
	b.expectShown("")
	must(t, os.RemoveAll(b.dir))
	if err := b.once(); err == nil || !strings.Contains(err.Error(), whyNoRefill) || !strings.Contains(err.Error(), howToRefillOnce) {
		t.Errorf("error %v", err)
	}
	b.expectShown("")
	must(t, os.Remove(b.dir+".purged"))
	b.mustOnce()
	b.expectShown("plugin=loads")

	must(t, os.WriteFile(b.dir+".purged", nil, 0o644), os.RemoveAll(b.dir))
	if b.once() == nil {
		t.Error("the refill has passed")
	}
	b.opt.Check = nil // as the error advises
	b.mustOnce()
	b.expectShown("plugin=loads")
}
