package mirror

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"testing"
)

// A source that is behind removes no file, and takes none back to an earlier version: a file stays while the source does not
// know its version. A version that it knows and does not show any more, as after a revocation, goes.
func TestSourceThatIsBehindTakesNothingBack(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap = swap
		full, old := b.src, newFakeSource() // which has not got the last write yet
		old.write(put("/p/c", "old"), put("/p/d", "old"))
		full.write(put("/p/c", "old"), put("/p/d", "old"))
		full.write(put("/p/a", "1"), put("/p/b", "2"), put("/p/c", "new"), put("/p/d", "new"))
		b.mustOnce()
		b.src = old
		if err := b.once(); !errors.Is(err, ErrIncomplete) {
			t.Fatalf("%s: %v", swap, err)
		}
		steps, _, err := b.mirror().Preview(context.Background())
		if err != nil || slices.ContainsFunc(steps, func(s Step) bool { return s.Verb != Skip }) {
			t.Errorf("%s: it would do %v, %v", swap, steps, err)
		}
		b.expectSeen(map[string]string{"a": "1", "b": "2", "c": "new", "d": "new"})
		full.write(del("/p/b"))
		full.files["/p/d"] = old.files["/p/d"]
		b.src = full
		b.mustOnce()
		b.expectSeen(map[string]string{"a": "1", "c": "new", "d": "old"})
	}
}

// What nobody deleted stays when the right to read it is withdrawn, whatever the kind of mirror, and over restarts: no
// command runs for it and nothing is put into the source. It goes when somebody agrees; when the right is back the
// directory follows the source again.
func TestWithdrawnFilesStay(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]Options{
		"pull": {}, "swap": {Swap: SwapDirectory}, "both": {Mode: ModeBoth}, "push": {Mode: ModePush, Drift: DriftRestore},
		"all may go": {MaxDelete: 1}, "tried": {Trial: shell("true")},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			opt.Prefix, opt.Dir, opt.StateDir, opt.Log = "/p", b.dir, b.state, b.opt.Log
			ran := b.dir + ".ran"
			if opt.Mode != ModePush {
				opt.Check = shell("echo >> '" + ran + "'")
			}
			b.opt = opt
			b.src.write(put("/p/a", "1"), put("/p/d/b", "2"), put("/p/c", "3"))
			if opt.Mode == ModePush {
				b.write("a", "1")
				b.write("d/b", "2")
				b.write("c", "3")
			}
			b.push()
			all := map[string]string{"a": "1", "d/b": "2", "c": "3"}
			b.expectSeen(all)
			runs, _ := os.ReadFile(ran)
			b.src.hide("/p/a", "/p/d/b")
			for range 2 {
				err := b.twoWay().Once(t.Context())
				if opt.Mode != ModePush && (!errors.Is(err, ErrRetained) || !strings.Contains(err.Error(), "2, first /p/a: the policy no longer")) {
					t.Errorf("error %v", err)
				}
				b.expectSeen(all)
			}
			b.expectSource(map[string]string{"c": "3"})
			if now, _ := os.ReadFile(ran); len(now) != len(runs) {
				t.Error("a command ran")
			}
			if opt.Mode == ModePush {
				return
			}
			if got := steps(t, b.twoWay()); got != "hold /p/a, hold /p/d/b" {
				t.Errorf("it would %s", got)
			}
			b.src.show("/p/a", "/p/d/b")
			b.src.write(del("/p/d/b"))
			b.push()
			b.expectSeen(map[string]string{"a": "1", "c": "3"})
			b.src.hide("/p/a")
			m := b.run()
			eventually(t, "the file is held", func() bool { return m.Status().State == StateHeld })
			if n := m.Confirm(HoldRemovals); n != 1 {
				t.Errorf("%d removals are confirmed", n)
			}
			eventually(t, "it goes", func() bool { return m.Status().State == StateOK && m.Status().Files == 1 })
			b.expectSeen(map[string]string{"c": "3"})
		})
	}
}
