package mirror

import (
	"os"
	"slices"
	"testing"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

func TestUnmanagedFilesAreNamed(t *testing.T) {
	t.Parallel()
	for _, swap := range []Swap{SwapFiles, SwapDirectory} {
		b := newBench(t)
		b.opt.Swap, b.opt.Exclude = swap, []string{"*.db"}
		b.src.write(put("/p/d/own", "1"), put("/p/deleted", "1"))
		b.mustOnce()
		b.src.write(del("/p/deleted"), put("/p/taken", "1"))
		others := []string{"taken", "map.db", "rendered", "inner/a"}
		for _, rel := range append(others, "key", "d/key", fsys.MarkerOf("rendered"), "inner/"+layout.Marker) {
			b.write(rel, "x")
		}
		must(t, os.Symlink("key", b.path("link")))
		want := []string{b.path("d/key"), b.path("key"), b.path("link")}
		if _, got, err := b.mirror().Preview(t.Context()); err != nil || !slices.Equal(got, want) {
			t.Errorf("swap %s: %q, %v", swap, got, err)
		}
		m := b.run()
		eventually(t, "the first pass", func() bool { return m.Status().State == StateOK })
		for _, rel := range append(others, "key", "d/key", "link", "d", "d/own", "deleted", "key/below") {
			p, _ := m.Progress("/p/" + rel)
			if p.Unmanaged != slices.Contains(want, b.path(rel)) || p.Missing || !p.Fault.IsZero() { // waves go by the last two
				t.Errorf("swap %s, %s: %+v", swap, rel, p)
			}
		}
	}
}
