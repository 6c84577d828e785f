package mirror

import (
	"context"
	"io/fs"
	"maps"
	"slices"
	"time"

	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/trigger"
)

// An application may accept an empty directory but not a missing one, as FreeRADIUS does with one that it includes. So the removal of an
// emptied directory is a chore, see housekeeping.go. One that stays is no longer the mirror's, so it is judged only once.

// dropDirs removes those of the directories that are empty, or leaves them to the pruner if the check can judge that. IsFile names
// the files to come.
func (pl *placer) dropDirs(idle layout.Set, isFile func(path string) bool, o *journal.Outcome) {
	judged := pl.o.checksAhead() && !pl.o.swaps()
	now := layout.Set{}
	for d := range idle {
		if judged && !isInTheWay(d, isFile) && pl.hasDir(d) {
			pl.unjudged = append(pl.unjudged, d)
		} else {
			now[d] = true
		}
	}
	pl.removeDirs(now, o)
}

func (pl *placer) hasDir(dir string) bool {
	_, err := pl.dir.files().Open(dir)
	return err == nil
}

// isInTheWay reports whether a file needs the name of a directory, or of one above it.
func isInTheWay(dir string, isFile func(path string) bool) bool {
	return dir != "." && (isFile(dir) || isInTheWay(layout.Parent(dir), isFile))
}

// takeEmptied returns the unjudged directories that have nothing but each other, children first.
func (pl *placer) takeEmptied() (emptied []string) {
	isEmpty := layout.Set{}
	dirs := slices.Sorted(maps.Keys(layout.NewSet(pl.unjudged...)))
	pl.unjudged = nil
	for _, d := range slices.Backward(dirs) {
		entries, err := pl.dir.files().Entries(d)
		if err == nil && !slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isEmpty[d+"/"+e.Name()] }) {
			isEmpty[d] = true
			emptied = append(emptied, d)
		}
	}
	return emptied
}

// pruner has the check judge the removal of emptied directories.
type pruner struct {
	site
	placer  *placer
	checker *checker
}

// prune removes the directories that dropDirs has left, unless the check needs them. Nothing may be staged.
func (pr *pruner) prune(ctx context.Context) error {
	emptied := pr.placer.takeEmptied()
	if len(emptied) == 0 {
		return nil
	}
	needed := pr.neededDirs(ctx, emptied)
	if ctx.Err() != nil {
		return ctx.Err() // the next start judges them
	}
	idle := layout.NewSet(emptied...)
	for _, d := range needed {
		delete(idle, d)
		pr.o.Log.Info("an empty directory stays, because the check fails without it", "dir", pr.o.Dir, "path", d)
	}
	o := journal.Outcome{Unmade: needed}
	pr.placer.removeDirs(idle, &o)
	return pr.placer.recordUnmade(o)
}

// neededDirs returns those of some empty directories that the check needs.
func (pr *pruner) neededDirs(ctx context.Context, emptied []string) []string {
	end := time.Now().Add(2 * pr.o.Timeout) // the commands wait meanwhile
	all := make([]plan.Item, len(emptied))
	for n, d := range emptied {
		all[n].Path = d
	}
	var try dryRun = func(ctx context.Context, gone []plan.Item) (trigger.Result, bool) {
		return pr.checkWithout(ctx, plan.Paths(gone), plan.Paths(withoutItems(all, gone))), true
	}
	if try.passes(ctx, all) || !try.passes(ctx, nil) {
		return nil
	}
	if len(emptied) == 1 {
		return emptied
	}
	search := choreSearch{
		inTime: func() bool { return ctx.Err() == nil && time.Now().Before(end) },
		passes: func(gone []plan.Item) bool { return try.passes(ctx, gone) },
	}
	search.addHalves(all)
	return plan.Paths(withoutItems(all, search.good))
}

// checkWithout runs the check as if some empty directories were gone, and others had stayed. Without a view they do go for that time.
func (pr *pruner) checkWithout(ctx context.Context, gone, stay []string) trigger.Result {
	r, seen := pr.checker.ask(ctx, proposal{goneDirs: gone, emptyDirs: stay})
	pr.placer.clearNext()
	if seen {
		return r
	}
	err := pr.placer.withoutDirs(gone, func() { r = pr.checker.askInPlace(ctx, nil) })
	if err != nil {
		pr.o.Log.Warn("an empty directory cannot be made again after a check without it", "dir", pr.o.Dir, "error", err)
	}
	return r
}
