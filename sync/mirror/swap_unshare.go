package mirror

import (
	"errors"
	"io/fs"
	"strings"
	"time"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// Cron runs no job of a file that has two names. So an old generation gets copies of the small files that it shares with the live one.
// A few are copied before the commands start. Many are copied afterwards, while the mirror has nothing else to do.

const (
	// fewShared is the number of copies for which commands wait.
	fewShared = 128
	// unshareAfter is how long the commands have the processor and the disk to themselves.
	unshareAfter = time.Second
)

// unshareFew ends the hard links of a generation in the root, or leaves that for later if they are many.
func (g *generations) unshareFew(dir string) {
	s := g.s
	shared, err := s.top.Shared(dir, func(found int) bool { return found < fewShared })
	if errors.Is(err, fs.SkipAll) {
		g.unshareLater()
		return
	}
	defer s.top.CloseDirs()
	for _, path := range shared {
		err = errors.Join(err, s.top.Unshare(path, s.root.Dir, s.rollback.possible())) // after a rollback it is live again
	}
	g.warnShared(err)
}

func (g *generations) unshareLater() { g.unshareDue = time.After(unshareAfter) }

func (g *generations) warnShared(err error) {
	if err != nil {
		g.s.m.o.Log.Warn("files of a replaced generation are still shared with the live one", "dir", g.s.m.o.Dir, "error", err)
	}
}

// unshareOld ends the hard links of all old generations. Once idle returns false, it leaves the rest for later.
func (g *generations) unshareOld(idle func() bool) {
	g.unshareDue = nil
	if !g.s.m.swaps() {
		return
	}
	state := g.s.m.state()
	err := state.With(func(dir fsys.Dir) error { return g.unshareIn(dir, state.Name(""), idle) })
	g.warnShared(errors.Join(err, g.unshareIn(g.s.root.Dir, "", idle)))
	if !idle() {
		g.unshareLater()
	}
}

// unshareIn is unshareOld for the generations in one directory, whose names there begin with start.
func (g *generations) unshareIn(up fsys.Dir, start string, idle func() bool) error {
	entries, err := up.Entries()
	t := tree.New(up, -1, -1, nil)
	defer t.CloseDirs()
	now := g.s.j.Summary()
	for _, e := range entries {
		dir, own := strings.CutPrefix(e.Name(), start)
		if !own || !layout.IsGeneration(dir) || dir == now.Generation {
			continue
		}
		shared, failed := t.Shared(e.Name(), func(int) bool { return idle() })
		if errors.Is(failed, fs.SkipAll) {
			break
		}
		err = errors.Join(err, failed)
		if len(shared) > 0 {
			// The scratch directory is named like a generation, so that it goes with them after a crash.
			err = errors.Join(err, unshareAll(t, shared, start+layout.NewGeneration(), len(now.Undo) > 0, idle))
		}
	}
	return err
}

// unshareAll replaces files by copies while idle returns true. It makes them in a private directory, which it removes again.
func unshareAll(t *tree.Tree, paths []string, scratchName string, durable bool, idle func() bool) (err error) {
	if err := t.Root.Mkdir(scratchName, 0o700); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Root.RemoveAll(scratchName)) }()
	scratch, err := tree.OpenDir(t.Root, scratchName)
	if err != nil {
		return err
	}
	defer scratch.Close() //nolint:errcheck // opened for reading
	for _, path := range paths {
		if !idle() {
			break
		}
		if failed := t.Unshare(path, scratch, durable); err == nil { // one error stands for thousands
			err = failed
		}
	}
	return err
}
