package mirror

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"
)

// Held removals stay held whatever is written meanwhile, over restarts too, and a release of other names is none.
func TestHeldRemovalsStayHeldUntilSomebodyAgrees(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		many := func(name string, do func(string) op) (ops []op) {
			for n := range 30 {
				ops = append(ops, do(fmt.Sprintf("/p/%s%d", name, n)))
			}
			return ops
		}
		write := func(path string) op { return put(path, "x") }
		b.src.write(many("a", write)...)
		b.mustOnce()
		b.src.write(append(many("b", write), many("a", del)...)...)
		b.mustOnce()
		if got := len(b.seen()); got != 30 {
			t.Errorf("%s: %d files after a release of other names, want 30", swap, got)
		}
		b.src.write(many("b", del)...)
		for _, more := range []string{"c", "d", "e"} {
			b.src.write(many(more, write)...)
			if more == "c" {
				b.src.write(many(more, del)...) // what makes it too many
			}
			if err := b.once(); !errors.Is(err, ErrHeld) {
				t.Errorf("%s, with %s: error %v", swap, more, err)
			}
		}
		if got := len(b.seen()); got != 90 {
			t.Errorf("%s: %d files, want the 30 that are held and 60", swap, got)
		}
		b.src.write(put("/p/b0", "back"))
		if err := b.once(); !errors.Is(err, ErrHeld) {
			t.Errorf("error %v", err)
		}
		b.src.write(del("/p/b0")) // a removal of its own
		m := b.mirror()
		if err := m.Once(t.Context()); !errors.Is(err, ErrHeld) || m.Confirm(HoldRemovals) != 29 {
			t.Errorf("%s: %v", swap, err)
		}
		if err := m.Once(t.Context()); err != nil {
			t.Error(err)
		}
		if got := len(b.seen()); got != 60 {
			t.Errorf("%s: %d files in the end, want 60", swap, got)
		}
	}
}

// An agreement to deletes in the source counts at once: they do not settle a second time, nor wait for files that change.
func TestConfirmLetsHeldDeletesHappen(t *testing.T) {
	t.Parallel()
	for _, mode := range []Mode{ModePush, ModeBoth} {
		b := pushBench(t, mode)
		b.write("stays", "x")
		for n := range 30 {
			b.write(fmt.Sprintf("d/%d", n), "x")
		}
		b.push()
		if err := os.RemoveAll(b.path("d")); err != nil {
			t.Fatal(err)
		}
		m := b.twoWay()
		if err := m.Once(t.Context()); !errors.Is(err, ErrHeld) {
			t.Fatalf("%s: error %v", mode, err)
		}
		b.write("stays", "y")
		if n := m.Confirm(HoldRemovals); n != 30 {
			t.Errorf("%s: %d confirmed, want 30", mode, n)
		}
		m.settle = 50 * time.Millisecond
		if err := m.Once(t.Context()); err != nil {
			t.Errorf("%s: %v", mode, err)
		}
		b.expectSource(map[string]string{"stays": "y"})
	}
}

// One agreement is enough, however long it takes until the removal can be done.
func TestAgreementLastsUntilTheRemovalIsDone(t *testing.T) {
	t.Parallel()
	b := filled(t)
	ready := b.dir + ".ready"
	b.opt.Check = shell("test -e '" + ready + "'")
	b.src.hide("/p/a")
	m := b.mirror()
	if err := m.Once(t.Context()); !errors.Is(err, ErrRetained) || m.Confirm(HoldRemovals) != 1 {
		t.Fatal(err)
	}
	if err := m.Once(t.Context()); !errors.Is(err, ErrIncomplete) {
		t.Errorf("the check refused it: %v", err)
	}
	b.expect(map[string]string{"a": "1", "d/b": "2", "foreign": "F"})
	b.src.show("/p/a") // what is wanted again is no removal any more, and the agreement ends
	if err := errors.Join(os.WriteFile(ready, nil, 0o600), m.Once(t.Context())); err != nil {
		t.Error(err)
	}
	b.src.hide("/p/a")
	if err := m.Once(t.Context()); !errors.Is(err, ErrRetained) || m.Confirm(HoldRemovals) != 1 {
		t.Fatal(err)
	}
	b.src.fail(errors.New("away"))
	if err := m.Once(t.Context()); err == nil {
		t.Error("the source is away")
	}
	b.src.fail(nil)
	if err := m.Once(t.Context()); err != nil {
		t.Error(err)
	}
	b.expect(map[string]string{"d/b": "2", "foreign": "F"})
}

// A certificate of two files must not go by one mistaken rm, on all hosts at once.
func TestRemovalOfTheLastFilesIsHeld(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		b.src.write(put("/p/crt", "1"), put("/p/key", "2"))
		m := b.run()
		eventually(t, "both are there", func() bool { return m.Status().Files == 2 })
		b.src.write(del("/p/crt"), del("/p/key"))
		eventually(t, "held", func() bool { return m.Status().State == StateHeld })
		if got := len(b.seen()); got != 2 {
			t.Errorf("%s: %d files are left", swap, got)
		}
		b.src.write(put("/p/new", "3"), put("/p/new2", "4"))
		eventually(t, "the others go when there are new ones", func() bool { return m.Status().State == StateOK && b.seen()["crt"] == "" })
		b.src.write(del("/p/new"), del("/p/new2"))
		eventually(t, "held again", func() bool { return m.Status().State == StateHeld })
		m.Confirm(HoldRemovals)
		eventually(t, "confirmed", func() bool { s := m.Status(); return s.State == StateOK && s.Files == 0 })
	}
}

// A file that is to last for some minutes, as the answer to a challenge, goes without a question.
func TestLastFileThatExpiresIsNotHeld(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.src.write(put("/p/token", "1").until(time.Now().Add(time.Hour)))
	m := b.run()
	eventually(t, "it is there", func() bool { return m.Status().Files == 1 })
	b.src.write(del("/p/token"))
	eventually(t, "it is gone", func() bool { s := m.Status(); return s.State == StateOK && s.Files == 0 })
}

// A large removal comes in several writes, each of which may be a small part of the files.
func TestRemovalInSeveralWritesIsHeld(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		between func(m *Mirror)
		left    int
	}{
		"one after the other": {func(*Mirror) {}, 75},
		"with long pauses":    {func(m *Mirror) { m.series.last = m.series.last.Add(-2 * seriesGap) }, 25},
	} {
		b := newBench(t)
		var puts, deletes []op
		for n := range 150 {
			path := fmt.Sprintf("/p/%d", n)
			puts, deletes = append(puts, put(path, "x")), append(deletes, del(path))
		}
		b.src.write(puts...)
		m := b.mirror()
		err := m.Once(t.Context())
		for part := range slices.Chunk(deletes, 25) {
			tc.between(m)
			b.src.write(part...)
			err = m.Once(t.Context())
		}
		if got := len(b.seen()); got != tc.left || !errors.Is(err, ErrHeld) {
			t.Errorf("%s: %d files are left, want %d; error %v", name, got, tc.left, err)
		}
	}
}
