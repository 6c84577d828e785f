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
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// A directory that the mirror has made goes with its last file, with two exceptions:
//   - Somebody has changed its mode, owner or lists, which may be all that protects the next file there.
//   - The check fails without it, as FreeRADIUS does with one that it includes. So the removal is a chore, see housekeeping.go.
//
// One that stays is no longer the mirror's, so it is judged only once.

// dropDirs removes those of the directories that are empty, or leaves them to the pruner if the check can judge that. IsFile names
// the files to come.
func (pl *placer) dropDirs(idle layout.Set, isFile func(path string) bool, o *journal.Outcome) {
	judged := pl.o.checksAhead() && !pl.o.swaps()
	var now []string
	for _, d := range childrenFirst(slices.Collect(maps.Keys(idle))) {
		switch {
		case isInTheWay(d, isFile) || pl.lacksDir(d):
			pl.clearWay(d, o)
		case judged:
			pl.unjudged = append(pl.unjudged, d)
		default:
			now = append(now, d)
		}
	}
	pl.removeDirs(pl.emptied(now, o), o)
}

func childrenFirst(dirs []string) []string {
	sorted := slices.Compact(slices.Sorted(slices.Values(dirs)))
	slices.Reverse(sorted)
	return sorted
}

// clearWay removes a directory if it is empty, whatever its settings, or parks it for a rollback.
func (pl *placer) clearWay(dir string, o *journal.Outcome) {
	if !pl.onTrial() || !pl.dir.files().NeedsParking(dir) {
		pl.removeDir(dir, o)
	} else if err := pl.park(dir); err != nil {
		pl.o.Log.Warn("an empty directory cannot be removed", "dir", pl.o.Dir, "path", dir, "error", err)
	}
}

// removeDirs removes the result of emptied, or a part of it.
func (pl *placer) removeDirs(dirs []string, o *journal.Outcome) {
	if pl.onTrial() && len(dirs) > 0 {
		saved := recall[tree.DirSettings](pl.state, goneDirsFile)
		maps.Copy(saved, pl.settingsOf(dirs))
		remember(pl.state, goneDirsFile, saved)
	}
	for _, d := range dirs {
		pl.removeDir(d, o)
	}
}

func (pl *placer) removeDir(dir string, o *journal.Outcome) {
	gone, err := pl.dir.files().RemoveDir(dir)
	if err != nil {
		pl.o.Log.Warn("an empty directory cannot be removed", "dir", pl.o.Dir, "path", dir, "error", err)
	}
	if gone {
		o.Unmade = append(o.Unmade, dir)
	}
}

// goneDirsFile has the settings of the directories that the change on trial has removed. A rollback makes them again, and by then they
// may inherit something else.
const goneDirsFile = ".gone-dirs"

func (pl *placer) settingsOf(dirs []string) map[string]tree.DirSettings {
	all := map[string]tree.DirSettings{}
	for _, d := range dirs {
		if has, err := pl.dir.files().SettingsOf(d); err == nil {
			all[d] = has
		}
	}
	return all
}

// restoreSettings gives those directories that are back their earlier settings.
func (pl *placer) restoreSettings(saved map[string]tree.DirSettings) error {
	back := slices.DeleteFunc(slices.Sorted(maps.Keys(saved)), func(d string) bool { return !pl.hasDir(d) })
	for _, d := range back {
		if err := pl.dir.files().SetSettings(d, saved[d]); err != nil {
			pl.o.Log.Warn("a directory cannot be put back with its mode and owner", "dir", pl.o.Dir, "path", d, "error", err)
		}
	}
	return pl.noteInherited(back)
}

func (pl *placer) hasDir(dir string) bool {
	_, err := pl.dir.files().Open(dir)
	return err == nil
}

// lacksDir differs from the opposite of hasDir for a directory that somebody has closed to this process.
func (pl *placer) lacksDir(dir string) bool {
	info, err := pl.dir.files().Lstat(dir)
	return err != nil || !info.IsDir()
}

// isInTheWay reports whether a file needs the name of a directory, or of one above it.
func isInTheWay(dir string, isFile func(path string) bool) bool {
	return dir != "." && (isFile(dir) || isInTheWay(layout.Parent(dir), isFile))
}

// emptied returns those of the directories that have nothing but each other and that nobody has changed, children first. It gives up
// the changed ones in o.
func (pl *placer) emptied(dirs []string, o *journal.Outcome) (emptied []string) {
	goes := layout.Set{}
	for _, d := range childrenFirst(dirs) {
		entries, err := pl.dir.files().Entries(d)
		switch {
		case err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !goes[d+"/"+e.Name()] }):
		case pl.dir.files().IsChanged(d, pl.j.Inherited(d)):
			pl.o.Log.Info("an empty directory stays, because somebody has changed its mode, owner or ACL", "dir", pl.o.Dir, "path", d)
			o.Unmade = append(o.Unmade, d)
		default:
			goes[d] = true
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
	var o journal.Outcome
	emptied := pr.placer.emptied(pr.placer.unjudged, &o)
	pr.placer.unjudged = nil
	if len(emptied) == 0 {
		return pr.placer.recordUnmade(o)
	}
	needed := layout.NewSet(pr.neededDirs(ctx, emptied)...)
	if ctx.Err() != nil {
		return ctx.Err() // the next start judges them
	}
	for d := range needed {
		o.Unmade = append(o.Unmade, d)
		pr.o.Log.Info("an empty directory stays, because the check fails without it", "dir", pr.o.Dir, "path", d)
	}
	pr.placer.removeDirs(slices.DeleteFunc(emptied, func(d string) bool { return needed[d] }), &o)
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
	err := pr.placer.withoutDirs(gone, func() { r = pr.checker.commands.checkInPlace(ctx, nil) })
	if err != nil {
		pr.o.Log.Warn("an empty directory cannot be made again after a check without it", "dir", pr.o.Dir, "error", err)
	}
	return r
}
