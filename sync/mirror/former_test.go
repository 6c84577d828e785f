package mirror

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"testing"
	"time"
)

// changePrefix does what a manager of services does before it starts the mirror of another prefix.
func (b *bench) changePrefix(prefix string) {
	state := StateDir(b.state)
	must(b.t, state.Save(false), state.Release(b.dir, true))
	b.opt.Prefix = prefix
}

func TestFilesOfTheFormerPrefixGoUnlessTheyAreEdited(t *testing.T) {
	t.Parallel()
	for _, swaps := range [][2]Swap{{SwapFiles, SwapFiles}, {SwapDirectory, SwapDirectory}, {SwapFiles, SwapDirectory}, {SwapDirectory, SwapFiles}} {
		t.Run(fmt.Sprint(swaps), func(t *testing.T) {
			t.Parallel()
			b := newBench(t)
			b.opt.Swap = swaps[0]
			b.src.write(put("/p/both", "p"), put("/p/sub/old", "p"), put("/p/edited", "p"), put("/q/both", "q"))
			b.mustOnce()
			b.write("edited", "mine")
			b.write("foreign", "x")
			before := b.seen()
			b.changePrefix("/q")
			b.opt.Swap = swaps[1]
			b.awaitVerdict()
			for rel, want := range map[string]string{"both": "q", "edited": "mine", "foreign": "x"} {
				if got, err := os.ReadFile(b.path(rel)); string(got) != want {
					t.Errorf("%s has %q, %v", rel, got, err)
				}
			}
			if _, err := os.Lstat(b.path("sub")); err == nil {
				t.Error("the old subdirectory is still there")
			}
			if _, err := StateDir(b.state).Restore(); err != nil || !maps.Equal(b.seen(), before) {
				t.Errorf("after a refusal: %v, %s", err, show(b.seen()))
			}
		})
	}
}

func TestFileOfTheFormerPrefixStaysForItsTemplate(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/sub/site", "p"), put("/p/old", "p"), put("/q/new", "q"))
	b.mustOnce()
	before, state := b.seen(), StateDir(b.state)
	must(t, state.Save(false), state.Cede(b.dir, []string{b.path("sub/site")}), state.Release(b.dir, true))
	b.opt.Prefix = "/q"
	b.awaitVerdict()
	b.expect(map[string]string{"sub/site": "p", "new": "q"})

	if _, err := state.Restore(); err != nil || !maps.Equal(b.seen(), before) {
		t.Fatalf("after a refusal: %v, %s", err, show(b.seen()))
	}
	must(t, state.DropSavepoint())
	b.opt.Prefix = "/p"
	b.src.write(del("/p/sub/site"))
	b.mustOnce()
	b.expect(map[string]string{"old": "p"}) // it is the mirror's file again
}

func TestFilesOfTheFormerPrefixAreHeldLikeDeletes(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/a", "p"), put("/p/b", "p"))
	b.mustOnce()
	b.changePrefix("/typo")
	must(t, StateDir(b.state).DropSavepoint())
	if err := b.once(); !errors.Is(err, ErrHeld) {
		t.Fatalf("error %v", err)
	}
	b.write("b", "mine")
	m := b.run()
	eventually(t, "the hold", func() bool { return m.Confirm(HoldRemovals) > 0 })
	eventually(t, "the removal", func() bool { return m.Status().State == StateOK })
	b.expect(map[string]string{"b": "mine"})
}

func TestFilesOfAFormerNameOfTheHostStay(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/old", "p"), put("/q/new", "q"))
	b.mustOnce()
	b.changePrefix("/q")
	b.opt.Pattern = "/{self}"
	b.awaitVerdict()
	b.expect(map[string]string{"old": "p", "new": "q"})
}

func TestEndedMirrorLosesItsUneditedFilesWithATTL(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	token, edited := put("/p/token", "1"), put("/p/edited", "1")
	token.expires, edited.expires = time.Now().Add(time.Hour), time.Now().Add(time.Hour)
	b.src.write(token, edited, put("/p/lasting", "1"))
	b.mustOnce()
	b.write("edited", "mine")
	for _, c := range []struct {
		source string
		want   int
	}{{"/other", 0}, {"/p", 1}, {"/p", 0}} {
		if n, err := RemoveExpiring(b.state, c.source, b.dir); n != c.want || err != nil {
			t.Errorf("%s: %d files are removed, %v", c.source, n, err)
		}
	}
	b.expect(map[string]string{"edited": "mine", "lasting": "1"})
}
