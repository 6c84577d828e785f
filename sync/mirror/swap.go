package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// With SwapDirectory all files lie in a generation, a directory with one state of the prefix. One link in the root leads to
// the live generation, and each name in the root is a link through it:
//
//	tls.crt                            -> .syncagent-data/tls.crt
//	tls.key                            -> .syncagent-data/tls.key
//	.syncagent-data                    -> .syncagent-data-5f1c3ab29d77e014
//	.syncagent-data-5f1c3ab29d77e014/     tls.crt tls.key
//
// A change is staged whole, with hard links to what stays, becomes a generation, and goes live by replacing the one link.
// The generation before it stays for a while, for programs that have it open.

// generationGrace is how long a generation stays after another one has replaced it.
const generationGrace = 30 * time.Second

// Swap says how a change becomes visible.
type Swap string

// The kinds of Swap.
const (
	SwapFiles     Swap = "files"     // file by file, in one go
	SwapDirectory Swap = "directory" // all at one instant
)

// generations keeps the files of a mirror with SwapDirectory.
type generations struct {
	site
	root        *rootSettings
	ledger      *ledger
	grace       time.Duration // see generationGrace
	mayTakeBack func() bool   // a rollback may need the generation before the live one

	unshareDue <-chan time.Time // receives when it is time for unshareOld; nil: nothing is left to it
	dropDue    <-chan time.Time // receives when the grace of all old generations is over
	foundNone  bool             // the last dropRetired has seen no generation. Only a mirror that swaps makes new ones
}

// openLive opens the generation that the journal names.
func (g *generations) openLive() error { return g.dir.openLive(g.j.Summary().Generation) }

// openGeneration returns nil if somebody took the generation away.
func openGeneration(root fsys.Dir, dir string) (fsys.Dir, error) {
	d, err := tree.OpenDir(root, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) && !tree.IsObstacle(err) {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	return d, nil
}

// checkLive returns an error unless the live generation is still the directory of its name, and repairs the link to it.
func (g *generations) checkLive() error {
	if !g.o.swaps() {
		return nil
	}
	dir := g.j.Summary().Generation
	if err := g.dir.checkLive(dir); err != nil {
		return fmt.Errorf("check %s: %w", dir, err)
	}
	if to, err := g.dir.root.Dir.Readlink(layout.LiveLink); err != nil || to != dir {
		return g.switchTo(dir)
	}
	return nil
}

// goLive makes a generation of what is staged, and shows it. A change on trial counts as live at once if it is checked already.
func (g *generations) goLive(p plan.Plan, files []staged, onTrial, checked bool) error {
	var o journal.Outcome
	gone := slices.Concat(p.Removals(), p.Forget)
	for _, i := range gone {
		o.Gone = append(o.Gone, goneRecord(i))
	}
	if onTrial {
		if err := g.saveTakenOver(files); err != nil {
			return fmt.Errorf("save the files that were there for a rollback: %w", err)
		}
	}
	dir, err := g.promote()
	if err != nil {
		return err
	}
	n := journal.Record{Swap: &journal.Swap{Dir: dir}}
	if onTrial {
		paths := plan.Paths(gone)
		for _, f := range files {
			paths = append(paths, f.item.Path)
		}
		n.Undo, n.Live = g.j.Undos(paths), checked // it is shown as a whole, or not at all
	}
	if err := g.show(n, files, o); err != nil {
		return err
	}
	g.ledger.noteUndone(p.Removals())
	return nil
}

// saveTakenOver adds the files of others that links are about to replace to the live generation, so that a rollback shows them again.
func (g *generations) saveTakenOver(files []staged) error {
	for _, f := range files {
		name := f.item.Path
		if isOwn(f.item) || f.item.OnDisk.Kind != plan.Absent {
			continue
		}
		if info, err := g.dir.top.Lstat(name); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if err := g.dir.top.Save(name, g.dir.files(), name); err != nil {
			return err
		}
	}
	return g.dir.files().Sync()
}

// remainingFiles returns the files in the live generation that the plan does not remove, also those that somebody else put there.
func (g *generations) remainingFiles(p plan.Plan) (layout.Set, error) {
	stay := layout.Set{}
	if err := g.dir.files().Walk(".", func(path string) error { stay[path] = true; return nil }); err != nil {
		return nil, fmt.Errorf("list the files shown: %w", err)
	}
	for _, i := range p.Removals() {
		delete(stay, i.Path)
	}
	return stay, nil
}

// stageChangedDirs adds the directories below dir to the next generation that have no file there, but whose mode, owner or lists somebody
// has changed.
func (g *generations) stageChangedDirs(dir string) error {
	entries, err := g.dir.files().Entries(dir)
	for _, e := range entries {
		if err != nil || !e.IsDir() {
			continue
		}
		below := layout.Join(dir, e.Name())
		_, next := g.dir.top.Open(layout.NextDir + "/" + below)
		if tree.IsObstacle(next) { // a file has its name
			continue
		}
		if errors.Is(next, fs.ErrNotExist) && g.dir.files().IsChanged(below, "") {
			err = g.dir.top.MakeStagingDirs(below, g.dir.files(), true)
		}
		err = errors.Join(err, g.stageChangedDirs(below))
	}
	return err
}

// promote makes a generation of what is staged, durably, and returns its name.
func (g *generations) promote() (dir string, err error) {
	if err := g.dir.top.MakeDirs(layout.NextDir); err != nil {
		return "", err
	}
	if err := errors.Join(g.root.restoreStaged(), g.dir.top.Sync()); err != nil {
		return "", err
	}
	g.dir.top.CloseDirs()
	dir = layout.NewGeneration()
	if err := g.dir.root.Dir.Rename(layout.NextDir, g.dir.root.Dir, dir); err != nil {
		return "", err
	}
	d, err := tree.OpenDir(g.dir.root.Dir, dir)
	if err != nil {
		return "", err
	}
	return dir, errors.Join(d.SetAttrs(g.dir.ids.user, g.dir.ids.group, tree.DirMode), d.Sync(), d.Close(), g.dir.root.Dir.Sync())
}

// show makes the generation that n names live. Files and o are the outcome.
func (g *generations) show(n journal.Record, files []staged, o journal.Outcome) error {
	// From here on a crash finishes forward.
	n.Swap.Was, n.Swap.Gone, n.Staged = g.j.Summary().Generation, o.Gone, fileRecords(files)
	if err := g.j.Append(n); err != nil {
		return err
	}
	return g.finishSwap(files, o)
}

// finishSwap carries out the last swap in the journal. After a crash a part of it may have been done.
func (g *generations) finishSwap(files []staged, o journal.Outcome) error {
	now := g.j.Summary().Swap
	// New names appear with the generation: until then their links lead nowhere.
	if err := g.earlyLinks(files); err != nil {
		return err
	}
	if err := g.switchTo(now.Dir); err != nil {
		return err
	}
	if err := g.openLive(); err != nil {
		return err
	}
	if err := g.links(func(name string) bool {
		return now.Was == "" || slices.ContainsFunc(files, func(f staged) bool { return layout.First(f.item.Path) == name })
	}); err != nil {
		return err
	}
	for n, f := range files { // a name may stay replaced: no trigger runs for each attempt to change that
		files[n].seen = f.seen || (f.item.Drifted() && !g.dir.isLink(layout.First(f.item.Path)))
	}
	g.retire(now.Was)
	return g.ledger.record(journal.Record{}, o, files)
}

// recoverSwap finishes the swap that a crash interrupted.
func (g *generations) recoverSwap(now *journal.Swap) error {
	var files []staged
	o := journal.Outcome{Gone: now.Gone}
	for _, f := range g.j.Summary().Staged {
		b, err := f.Base()
		if err != nil {
			return err
		}
		files = append(files, inPlaceAs(f.Path, b))
		o.Failed = append(o.Failed, f.Path)
	}
	d, err := openGeneration(g.dir.root.Dir, now.Dir)
	if err != nil {
		return err
	}
	if d != nil {
		_ = d.Close() // opened for reading
		o.Failed = nil
		return g.finishSwap(files, o)
	}
	// Somebody removed the generation: the swap failed, and the mirror begins with an empty one.
	return errors.Join(g.ledger.record(journal.Record{Swap: &journal.Swap{}, Decided: true}, journal.Outcome{Failed: o.Failed}, nil), g.openLive())
}

// switchTo makes the one link lead to a generation.
func (g *generations) switchTo(dir string) error {
	return errors.Join(g.linkTo(dir, layout.LiveLink), g.dir.root.Dir.Sync())
}

// linkTo makes a symbolic link, in place of whatever has its name except a directory.
func (g *generations) linkTo(target, name string) error {
	temp := layout.TempName()
	if err := g.dir.root.Dir.Symlink(target, temp); err != nil {
		return err
	}
	if err := g.dir.root.Dir.Rename(temp, g.dir.root.Dir, name); err != nil {
		return errors.Join(err, g.dir.root.Dir.Remove(temp))
	}
	return nil
}

// rollBackSwap makes the generation before the one on trial live again.
func (g *generations) rollBackSwap(trial []journal.Undo) error {
	before := g.j.Summary().PrevGeneration
	if err := g.restoreGeneration(before); err != nil {
		return err
	}
	dir, err := openGeneration(g.dir.root.Dir, before)
	if err != nil {
		return err
	}
	old, left := tree.Of(dir), layout.Set{}
	defer old.Close()
	for _, t := range trial {
		_, err := old.Lstat(t.Path)
		missing := t.Old != nil && err != nil
		removalCounts := dir != nil && g.o.keepsEdits()
		left[t.Path] = missing && !removalCounts
		g.makeNewer(old, t.Path)
	}
	files, gone, err := asBefore(g.j, trial, left)
	if err != nil {
		return err
	}
	return g.show(journal.Record{Decided: true, Swap: &journal.Swap{Dir: before}}, files, journal.Outcome{Gone: gone})
}

// makeNewer makes a file of the generation that comes back newer than the live one, if their contents differ.
func (g *generations) makeNewer(back *tree.Tree, path string) {
	i := plan.Item{Path: path}
	i.Base, i.HasBase = g.j.Base(path)
	live, err := g.dir.files().Lstat(path)
	if err == nil && back.Observe(&i) == nil && !i.OnDisk.SameAsBase {
		back.MakeNewer(path, live)
	}
}

// The names in the root of a mirror that swaps are links through the one to the live generation.

// earlyLinks makes the links for new names that nothing else has.
func (g *generations) earlyLinks(files []staged) error {
	for _, f := range files {
		name := layout.First(f.item.Path)
		if err := g.dir.root.Dir.Symlink(layout.LiveLink+"/"+name, name); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}

// links makes every name of the live generation a link in the root, and removes links that lead nowhere any more. What somebody else
// put in place of a link is a local change, see observe; force returns the names where it is replaced.
func (g *generations) links(force func(name string) bool) error {
	if !g.dir.hasLive() {
		return nil
	}
	names, err := g.dir.liveEntries()
	if err != nil {
		return fmt.Errorf("list the files shown: %w", err)
	}
	shown := layout.Set{layout.LiveLink: true}
	for _, e := range names {
		shown[e.Name()] = true
		if err := g.link(e.Name(), force(e.Name())); err != nil {
			if general := g.todo.fail(e.Name(), err); general != nil {
				return general
			}
		}
	}
	return g.dropLinks(shown)
}

// link makes one name a link, if it is none.
func (g *generations) link(name string, force bool) error {
	info, err := g.dir.root.Dir.Lstat(name)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return g.dir.root.Dir.Symlink(layout.LiveLink+"/"+name, name)
	case err != nil, g.dir.isLink(name):
		return err
	case info.IsDir():
		return g.replaceDir(name)
	case force:
		return g.linkTo(layout.LiveLink+"/"+name, name)
	}
	return nil
}

// mayBecomeLink reports whether nothing is lost if a link takes the place of a directory in the root. It holds no files of others. If
// the mirror did not make it, it also has no settings of its own, and has files of the mirror that nobody has edited.
func (at *site) mayBecomeLink(name string) bool {
	made, files := at.j.MadeDir(name), 0
	err := at.dir.top.Walk(name, func(path string) error {
		i := plan.Item{Path: path}
		i.Base, i.HasBase = at.j.Base(path)
		if !i.HasBase || !made && (at.dir.top.Observe(&i) != nil || i.Edited()) {
			return tree.ErrDirInWay
		}
		files++
		return nil
	})
	return err == nil && (made || files > 0 && at.dir.top.IsPlainDir(name))
}

// replaceDir puts a link in place of a directory that the mirror filled before it swapped. For an instant there is neither.
func (g *generations) replaceDir(name string) error {
	if !g.mayBecomeLink(name) {
		return nil // it stays, and is in the way of the files
	}
	var below []string
	for d := range g.j.Dirs() {
		if record.Covers(name, d) {
			below = append(below, d)
		}
	}
	if err := g.dir.top.ClearDir(layout.PrevDir); err != nil {
		return err
	}
	if err := g.dir.root.Dir.Rename(name, g.dir.root.Dir, layout.PrevDir); err != nil {
		return err
	}
	if err := g.dir.root.Dir.Symlink(layout.LiveLink+"/"+name, name); err != nil {
		return err
	}
	return errors.Join(g.ledger.record(journal.Record{}, journal.Outcome{Unmade: below}, nil), g.dir.top.ClearDir(layout.PrevDir))
}

// convert changes the root to the layout of Options.Swap, if it has the other one.
func (g *generations) convert() error {
	switch {
	case g.o.swaps() && !g.dir.hasLive():
		return g.swapIn()
	case !g.o.swaps() && g.j.Summary().Generation != "":
		return g.swapOut()
	}
	return nil
}

// swapIn makes a first generation of the files that the mirror has written so far.
func (g *generations) swapIn() error {
	if err := g.dir.top.ClearDir(layout.NextDir); err != nil {
		return err
	}
	if g.j.Summary().Generation == "" {
		var paths []string
		g.j.EachFile(func(path string) {
			i := plan.Item{Path: path}
			if err := g.dir.top.Observe(&i); err == nil && i.OnDisk.Kind == plan.Regular {
				paths = append(paths, path)
			}
		})
		if err := g.dir.top.LinkStaged("", paths, g.dir.files()); err != nil {
			return fmt.Errorf("make a first generation: %w", err)
		}
	}
	dir, err := g.promote()
	if err != nil {
		return fmt.Errorf("make a first generation: %w", err)
	}
	// If a generation was live before, it is gone.
	if err := g.ledger.record(journal.Record{Swap: &journal.Swap{}}, journal.Outcome{}, nil); err != nil {
		return err
	}
	return g.show(journal.Record{Swap: &journal.Swap{Dir: dir}}, nil, journal.Outcome{})
}

// swapOut moves the files of the live generation into the root. After a crash it continues with those that are left.
func (g *generations) swapOut() error {
	dirs := layout.Set{}
	g.j.EachFile(func(path string) {
		for d := layout.Parent(path); d != "."; d = layout.Parent(d) {
			dirs[d] = true
		}
	})
	if err := g.j.Append(journal.Record{Made: slices.Sorted(maps.Keys(dirs))}); err != nil {
		return err
	}
	if g.dir.hasLive() {
		entries, err := g.dir.liveEntries()
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := g.moveOut(e.Name()); err != nil {
				return err
			}
		}
	}
	if err := g.dropLinks(nil); err != nil {
		return err
	}
	if err := g.ledger.record(journal.Record{Swap: &journal.Swap{}}, journal.Outcome{}, nil); err != nil {
		return err
	}
	return g.openLive()
}

// dropLinks removes the links of the mirror, except some.
func (g *generations) dropLinks(except layout.Set) error {
	entries, err := g.dir.root.Dir.Entries()
	if err != nil {
		return fmt.Errorf("list the root: %w", err)
	}
	for _, e := range entries {
		if except[e.Name()] || e.Type()&fs.ModeSymlink == 0 {
			continue
		}
		if e.Name() == layout.LiveLink || g.dir.isLink(e.Name()) {
			err = errors.Join(err, g.dir.root.Dir.Remove(e.Name()))
		}
	}
	return errors.Join(err, g.dir.root.Dir.Sync())
}

// moveOut moves a file or directory of the live generation into the place of its link.
func (g *generations) moveOut(name string) error {
	if g.dir.isLink(name) {
		if err := g.dir.root.Dir.Remove(name); err != nil {
			return err
		}
	}
	if _, err := g.dir.root.Dir.Lstat(name); !errors.Is(err, fs.ErrNotExist) {
		return err // a local change has the name
	}
	return g.dir.moveToRoot(name)
}
