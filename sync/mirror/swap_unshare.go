package mirror

import (
	"errors"
	"time"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/tree"
)

// Cron runs no job of a file that has two names. So an old generation gets copies of the small files that it shares with the live one.
// A few are copied before the commands start. Many are copied afterwards, while the mirror has nothing else to do.

// unshareLater schedules unshareOld. Until then the commands have the processor and the disk to themselves.
func (g *generations) unshareLater() { g.unshareDue = time.After(time.Second) }

// unshareTime receives when it is time for unshareOld.
func (g *generations) unshareTime() <-chan time.Time { return g.unshareDue }

// unshareBeforeProbe does for a moment what unshareLater has scheduled. The mirror is not idle until the probe has held, which may take
// minutes.
func (g *generations) unshareBeforeProbe() {
	if g.unshareDue == nil {
		return
	}
	end := time.Now().Add(time.Second)
	g.unshareOld(func() bool { return time.Now().Before(end) })
}

// unshareOld ends the hard links of all old generations. Once idle returns false, it leaves the rest for later.
func (g *generations) unshareOld(idle func() bool) {
	g.unshareDue = nil
	if !g.o.swaps() {
		return
	}
	state, now := g.state, g.j.Summary()
	in := func(dir fsys.Dir, start string) error {
		return tree.UnshareGenerations(dir, start, now.Generation, len(now.Undo) > 0, idle)
	}
	g.warnShared(errors.Join(state.With(func(dir fsys.Dir) error { return in(dir, state.Name("")) }), in(g.dir.root.Dir, "")))
	g.dropLater()
	if !idle() {
		g.unshareLater()
	}
}

func (g *generations) warnShared(err error) {
	if err != nil {
		g.o.Log.Warn("files of a replaced generation are still shared with the live one", "dir", g.o.Dir, "error", err)
	}
}
