package mirror

import (
	"errors"
	"maps"
	"os"
	"strings"
	"testing"

	"syncagent/sync/mirror/internal/layout"
)

// A mirror that lost its journal, and finds its directory, takes nothing in it for an edit: what others deleted does not
// come back, what they changed is not overwritten, however long the source takes to know all that they wrote. What only
// this host has is put.
func TestLostJournalBringsNothingBack(t *testing.T) {
	t.Parallel()
	for name, opt := range map[string]Options{"pull": {}, "swap": {Swap: SwapDirectory}, "both": {Mode: ModeBoth}} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.src.clock = true
			opt.Prefix, opt.Dir, opt.StateDir, opt.Log = "/p", b.dir, b.state, b.opt.Log
			b.opt = opt
			b.src.write(put("/p/same", "1"), put("/p/changed", "old"), put("/p/d/deleted", "2"))
			b.push()
			before := map[string]string{"same": "1", "changed": "old", "d/deleted": "2"}
			if opt.Swap == "" {
				b.write("own", "only here")
				before["own"] = "only here"
			}
			if err := os.RemoveAll(b.state); err != nil {
				t.Fatal(err)
			}
			full := b.src
			full.write(put("/p/changed", "new"), del("/p/d/deleted"))
			b.src = newFakeSource() // which is being filled
			b.src.filling = true
			b.src.write(put("/p/changed", "older"))
			if got := steps(t, b.twoWay()); strings.Contains(got, "put") || strings.Contains(got, "write") || strings.Contains(got, "remove") {
				t.Errorf("it would %s", got)
			}
			for range 2 {
				if err := b.twoWay().Once(t.Context()); !errors.Is(err, ErrIncomplete) {
					t.Errorf("before the source knows all: %v", err)
				}
				b.expectSeen(before)
				b.expectSource(map[string]string{"changed": "older"})
			}
			b.src = full
			for range 2 {
				err := b.twoWay().Once(t.Context())
				if !errors.Is(err, ErrRetained) || !strings.Contains(err.Error(), "1, first /p/d/deleted: ") {
					t.Errorf("nobody is told of the file that others deleted: %v", err)
				}
			}
			before["changed"] = "new"
			b.expectSeen(before)
			want := map[string]string{"same": "1", "changed": "new"}
			if opt.Mode == ModeBoth {
				want["own"] = "only here"
			}
			b.expectSource(want)
			m := b.run()
			eventually(t, "the file is held", func() bool { return m.Status().State == StateHeld })
			m.Confirm(HoldRemovals)
			eventually(t, "it goes", func() bool { return m.Status().State == StateOK })
			delete(before, "d/deleted")
			b.expectSeen(before)
			b.expectSource(want)
		})
	}
}

// A mirror that is killed between its marker and its journal takes nothing of others into what it shows.
func TestMarkerWithoutAJournalClaimsNothing(t *testing.T) {
	t.Parallel()
	b := newBench(t)
	b.opt.Swap = SwapDirectory
	b.write("d/foreign", "F")
	b.write(layout.Marker, `{"id":"00","prefix":"/p"}`)
	b.src.write(put("/p/a", "1"))
	b.mustOnce()
	if got, err := readTree(b.shownDir()); err != nil || !maps.Equal(got, map[string]string{"a": "1"}) {
		t.Errorf("shown is %s, %v", show(got), err)
	}
}
