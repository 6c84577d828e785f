package mirror

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// editCopies returns the texts that are kept of a path, the oldest first.
func (b *bench) editCopies(rel string) (texts []string) {
	state := b.mirror().state()
	for _, name := range state.Edits() {
		if text, err := os.ReadFile(filepath.Join(state.Path(name), rel)); err == nil {
			texts = append(texts, string(text))
		}
	}
	return texts
}

func (b *bench) expectEditCopies(rel string, want ...string) {
	b.t.Helper()
	if got := b.editCopies(rel); !slices.Equal(got, want) {
		b.t.Errorf("of %s, %q are kept; want %q", rel, got, want)
	}
}

func TestEditIsKeptWhenItIsUndoneReplacedOrRemoved(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]Options{"plain": {}, "swap": {Swap: SwapDirectory}, "trial": {Trial: []string{"true"}}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Swap, b.opt.Trial = opt.Swap, opt.Trial
			edited := []string{"d/undone", "replaced", "removed", "renamed"}
			for _, rel := range append(edited, "updated") {
				b.src.write(put("/p/"+rel, "1"))
			}
			b.mustOnce()
			must(t, os.Remove(b.path("renamed"))) // with a swap, the edit takes the place of a link
			for _, rel := range edited {
				b.write(rel, "edit of "+rel)
			}
			b.src.write(put("/p/replaced", "2"), del("/p/removed"), put("/p/updated", "2"))
			b.mustOnce()
			b.expectSeen(b.src.tree())
			for _, rel := range edited {
				b.expectEditCopies(rel, "edit of "+rel)
			}
			b.expectEditCopies("updated")
			found, err := b.mirror().Copies(func(path string) bool { return path == "/p/removed" }, everyDir)
			if err != nil || len(found.SetAside) != 1 {
				t.Errorf("an erasure finds %q, %v", found.SetAside, err)
			}
		})
	}
}

func TestOnlyTheNewestEditsOfAPathAreKept(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.write("a", "foreign")
	b.src.write(put("/p/a", "stored"), put("/p/b", "stored"))
	m := b.mirror()
	must(t, m.Once(t.Context()))
	foreign := filepath.Join(m.Status().Replaced, "a")
	b.write("b", "once")
	for n := range 8 {
		b.write("a", fmt.Sprint(n))
		b.mustOnce()
	}
	b.expectEditCopies("a", "5", "6", "7")
	b.expectEditCopies("b", "once")
	if text, err := os.ReadFile(foreign); string(text) != "foreign" || len(m.state().Edits()) != maxEditCopies+1 {
		t.Errorf("the foreign file has %q, %v; the directories are %q", text, err, m.state().Edits())
	}
}

func TestEditDuringATrialIsKeptAtItsRollback(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "good"))
	b.mustOnce()
	b.opt.Trial = shell("cd '" + b.dir + "'; grep -q good a || { printf fix > a; false; }")
	b.src.write(put("/p/a", "bad"))
	if err := b.once(); !errors.Is(err, ErrIncomplete) {
		t.Fatalf("error %v", err)
	}
	b.expect(map[string]string{"a": "good"})
	b.expectEditCopies("a", "fix")
}

func TestLaterWritesToAReplacedFileAreKept(t *testing.T) {
	t.Parallel()
	b := publishedBench(t, ModeBoth)
	if os.Link(b.path("list"), filepath.Join(b.state, "link")) != nil {
		t.Skip("the state is on another mount")
	}
	f := b.keepOpen("list", os.O_WRONLY|os.O_APPEND)
	b.src.write(put("/p/list", "new"))
	b.push()
	_, err := f.WriteString(" and more")
	must(t, err)
	b.expect(map[string]string{"list": "new", "other": "1"})
	b.expectEditCopies("list", "old and more")
}
