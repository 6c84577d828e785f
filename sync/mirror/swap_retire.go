package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// A generation that is not live any more is kept beside the journal, so that no command finds old files below the mirror's
// directory. Programs that have it open go on reading there. It can only move within one mount, and to a place that is as
// private: otherwise it stays where it is if a rollback may need it, or if no command runs.

// retire takes a generation away that is not live any more. Its modification time says since when, also for the next start.
func (g *generations) retire(dir string) {
	if dir == "" {
		return
	}
	d, err := tree.OpenDir(g.dir.root.Dir, dir)
	if err == nil {
		err = errors.Join(d.Touch(".", time.Now()), d.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		g.o.Log.Warn("the time of a replaced generation cannot be set", "dir", g.o.Dir, "generation", dir, "error", err)
	}
	mayReturn := g.mayTakeBack() || len(g.j.Summary().Undo) > 0 // after a crash, only the journal knows of a check in place
	many, err := g.dir.top.UnshareFew(dir, mayReturn)
	g.warnShared(err)
	g.dropLater()
	if many {
		g.unshareLater()
	}
	moved := g.state.TakeGeneration(g.dir.root.Dir, g.o.Dir, dir)
	if moved != nil && !g.o.Triggers.Empty() && !mayReturn { // it goes before the commands run
		if err := g.dir.top.ClearDir(dir); err != nil {
			g.o.Log.Warn("an old generation cannot be removed", "dir", g.o.Dir, "generation", dir, "error", err)
		}
	}
}

// dropLater schedules dropRetired. Call it whenever the time of an old generation has changed. A file system may round that time up.
func (g *generations) dropLater() { g.dropDue = time.After(g.grace + time.Second) }

// dropTime receives when it is time for dropRetired, although no pass is due.
func (g *generations) dropTime() <-chan time.Time { return g.dropDue }

// restoreGeneration moves a generation to its place again, unless it is there.
func (g *generations) restoreGeneration(dir string) error {
	err := g.state.With(func(state fsys.Dir) error { return state.Rename(g.state.Name(dir), g.dir.root.Dir, dir) })
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EXDEV) { // Linux compares the mounts before it looks for the name
		return nil
	}
	return errors.Join(err, g.dir.root.Dir.Sync())
}

// retireOthers takes away what a crash left in the root.
func (g *generations) retireOthers() error {
	entries, err := g.dir.root.Dir.Entries()
	if err != nil {
		return fmt.Errorf("look for old generations: %w", err)
	}
	for _, e := range entries {
		if layout.IsGeneration(e.Name()) && e.Name() != g.j.Summary().Generation {
			g.retire(e.Name())
		}
	}
	return nil
}

// dropRetired removes the generations that were replaced more than g.grace ago, beside the journal and in the root, if that is not nil.
func (g *generations) dropRetired(root fsys.Dir) {
	now := g.j.Summary()
	needed := layout.NewSet(now.Generation)
	if now.Unfinished() {
		needed[now.PrevGeneration] = true
	}
	found, err := g.state.DropGenerations(root, g.grace, needed)
	if err != nil {
		g.o.Log.Warn("an old generation cannot be removed", "dir", g.o.Dir, "error", err)
	}
	g.foundNone = !found && err == nil
}

// dropRetiredAlone is dropRetired without a session. Old generations hold deleted secrets, so they must not wait for the next pass
// when the mirror fails or stops.
func (m *Mirror) dropRetiredAlone(j *journal.Journal, grace time.Duration) {
	var dir fsys.Dir
	if j.Summary().Generation != "" {
		if root, err := rootdir.Open(m.rootOptions(j)); err == nil { // else the mirror's state has the error
			defer root.Close() //nolint:errcheck // nothing was written
			dir = root.Dir
		}
	}
	alone := generations{site: site{o: &m.o, state: m.state(), j: j}, grace: grace}
	alone.dropRetired(dir)
}

// DropGenerations removes the old generations that the mirror of dir has left there and in its state directory, and the files of a change
// that it did not finish. They may hold deleted secrets, and a mirror that was killed has not removed them. Call it when that mirror
// has stopped for good. The live files stay.
func DropGenerations(stateDir, dir string) error {
	journalPath := statedir.JournalPath(stateDir, filepath.Clean(dir))
	check.RemoveScratches(journalPath)
	return statedir.Of(fsys.OS{}, journalPath).DropLeftovers(dir)
}
