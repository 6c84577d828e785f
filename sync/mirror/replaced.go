package mirror

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/step"
	"syncagent/sync/mirror/internal/tree"
)

// A mirror replaces files that it did not write if they differ from what is wanted, and keeps the old ones in its state directory.

// keeper saves the files of others that a pass replaces, and the local edits that a rollout replaces.
type keeper struct {
	site
	fetcher   *fetcher
	board     *board
	displaced displaced.Files
	edits     editCopies
	dropped   time.Time // when findReplaced last removed what has expired

	// These are empty between passes.
	name  string // name beside the journal; empty: none is made yet
	files []savedFile
	saved layout.Set // their paths
}

type savedFile struct {
	path   string
	item   string         // the path that replaces it: the same, or one below it
	inRoot bool           // it was in the root, not in the live generation
	was    fs.FileInfo    // before it was saved
	by     record.Version // that is to replace it; zero: it is to be removed
}

// keep keeps the files of others, the edits and the open files that are about to be replaced. It returns the staged files that may replace them.
func (k *keeper) keep(files []staged) (rest []staged, err error) {
	kept := tree.Of(nil)
	defer kept.Close()
	for _, f := range files {
		err := k.keepForeign(f, kept)
		if err == nil && f.temp != "" && f.item.HasBase && !k.saved[f.item.Path] {
			err = k.edits.keep(f.item.Path, &f.base)
		}
		if err == nil {
			rest = append(rest, f)
			continue
		}
		if general := k.todo.fail(f.item.Path, notKept(err)); general != nil {
			return nil, errors.Join(general, k.dir.discard(files))
		}
		k.o.Log.Warn("a file that cannot be kept is not replaced", "dir", k.o.Dir, "path", f.item.Path, "error", err)
		if err := k.dir.discard([]staged{f}); err != nil {
			return nil, err
		}
	}
	if err := errors.Join(kept.Sync(), k.edits.sync()); err != nil {
		return nil, errors.Join(fmt.Errorf("keep replaced files: %w", err), k.dir.discard(rest))
	}
	return rest, nil
}

// keepForeign keeps the file that a staged one replaces, if that is a file of others with another content.
func (k *keeper) keepForeign(f staged, kept *tree.Tree) error {
	if f.temp == "" || isOwn(f.item) {
		return nil
	}
	from, i := k.dir.files(), plan.Item{Path: f.item.Path, Base: f.base, HasBase: true}
	if k.o.swaps() && f.item.OnDisk.Kind == plan.Absent { // a link will take the place of what is in the root
		from = k.dir.top
		if name := layout.First(i.Path); name != i.Path {
			i = plan.Item{Path: name}
		}
	}
	if k.saved[i.Path] {
		return nil
	}
	err := from.Observe(&i)
	target := ""
	if err == nil && i.OnDisk.Kind == plan.Other {
		target = from.LinkTarget(i.Path)
	}
	fileOrLink := i.OnDisk.Kind == plan.Regular || target != ""
	if err != nil || !fileOrLink || i.OnDisk.SameAsBase {
		return nil //nolint:nilerr // what cannot be looked at cannot be replaced either
	}
	return k.save(from, kept, savedFile{path: i.Path, item: f.item.Path, by: f.base.Version})
}

// keepRemoved keeps those of the files to be removed that were there before the mirror, are edited or are open. It returns the items that may go.
func (k *keeper) keepRemoved(items []plan.Item) (rest []plan.Item, err error) {
	kept := tree.Of(nil)
	defer kept.Close()
	for _, i := range items {
		var err error
		switch {
		case k.saved[i.Path]:
		case i.WasThere() && !i.Former:
			err = k.save(k.dir.files(), kept, savedFile{path: i.Path, item: i.Path})
		case !i.Expired && !i.Revoked:
			err = k.edits.keep(i.Path, nil)
		case i.Edited():
			k.edits.keepIfAble(i.Path, nil) // the value must go on time
		}
		if err == nil {
			rest = append(rest, i)
		} else if general := k.todo.fail(i.Path, notKept(err)); general != nil {
			return nil, general
		}
	}
	return rest, errors.Join(kept.Sync(), k.edits.sync())
}

// keepAside keeps the edit of a path that has only a temporary name; see tree.ErrEditAside. It gets a directory of its own, as the
// pass may have kept another file of that path.
func (k *keeper) keepAside(temp, path string) {
	name := k.state.NewReplaced()
	dir, err := k.state.Make(name)
	if err == nil {
		kept := tree.Of(dir)
		defer kept.Close()
		err = errors.Join(k.dir.files().Save(temp, kept, path), kept.Sync())
	}
	if err != nil {
		k.o.Log.Error("a file was edited twice while the mirror changed it, the earlier edit is lost", "dir", k.o.Dir, "path", path, "error", err)
		return
	}
	keptIn := k.state.Path(name)
	k.o.Log.Warn("a file was edited twice while the mirror changed it, the earlier edit is kept", "dir", k.o.Dir, "path", path, "kept_in", keptIn)
	k.board.set(func(st *Status) { st.Replaced = keptIn })
}

func notKept(err error) error {
	return fmt.Errorf("the file that is there cannot be kept, move it away: %w", err)
}

// save puts one file into the directory of this pass.
func (k *keeper) save(from, kept *tree.Tree, f savedFile) (err error) {
	f.inRoot = from == k.dir.top
	f.was, err = from.Lstat(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was removed just now
	}
	if err == nil && kept.Root == nil {
		kept.Root, err = k.openDir()
	}
	if err == nil {
		err = from.Save(f.path, kept, f.path)
	}
	if err == nil {
		k.files = append(k.files, f)
		k.saved[f.path] = true
	}
	return err
}

// openDir opens the directory of this pass.
func (k *keeper) openDir() (fsys.Dir, error) {
	if k.name == "" {
		k.name, k.saved = k.state.NewReplaced(), layout.Set{}
	}
	return k.state.Make(k.name)
}

// conclude says in the status where a pass has kept files, if it has. After a complete pass it first drops the copies of files that are still in place:
// a change that fails again and again must not fill the disk with them.
func (k *keeper) conclude(complete bool) {
	k.edits.conclude()
	dir, files := k.name, k.files
	k.name, k.files = "", nil
	clear(k.saved)
	if dir == "" {
		return
	}
	if complete && !slices.ContainsFunc(files, k.isReplaced) {
		if err := k.state.With(func(state fsys.Dir) error { return state.RemoveAll(dir) }); err != nil {
			k.o.Log.Warn("copies of files that were not replaced cannot be removed", "dir", k.o.Dir, "error", err)
		}
		return
	}
	keptIn := k.state.Path(dir)
	k.o.Log.Warn("files that the mirror did not write were replaced, the old ones are kept", "dir", k.o.Dir, "kept_in", keptIn,
		"files", len(files), "first", firstPath(files), "until", time.Now().Add(statedir.ReplacedFor).UTC().Format(time.DateOnly))
	k.board.set(func(st *Status) { st.Replaced = keptIn })
}

func firstPath(files []savedFile) string {
	if len(files) == 0 {
		return ""
	}
	return files[0].path
}

// isReplaced reports whether the journal or the disk says that a saved file has left its path.
func (k *keeper) isReplaced(f savedFile) bool {
	if base, _ := k.j.Base(f.item); base.Written() == f.by && !f.by.IsZero() {
		return true
	}
	from := k.dir.files()
	if f.inRoot {
		from = k.dir.top
	}
	now, err := from.Lstat(f.path)
	if err != nil || now.Mode().Type() != f.was.Mode().Type() || now.Size() != f.was.Size() {
		return true
	}
	putBack := !now.Mode().IsRegular() || plan.IsStamp(now.ModTime()) // by a rollback, which gives it a new time
	return !putBack && !now.ModTime().Equal(f.was.ModTime())
}

// saveDisplaced saves the files of others and the local edits that a rollout replaces.
func (k *keeper) saveDisplaced(ctx context.Context, changes []plan.Item) error {
	inTheWay, asked := []plan.Item{}, map[string]record.Version{}
	for _, i := range changes {
		if k.o.Mode == ModePull && k.displaces(i) {
			inTheWay, asked[k.o.absolute(i.Path)] = append(inTheWay, i), record.Version{}
		}
	}
	causes, err := k.fetcher.Causes(ctx, asked)
	if err != nil {
		return err
	}
	byRollout := slices.DeleteFunc(inTheWay, func(i plan.Item) bool { return causes[k.o.absolute(i.Path)] != step.Rollout })
	return k.displaced.Save(k.dir.trees(), byRollout)
}

// displaces reports whether a change replaces something that the store cannot give back.
func (k *keeper) displaces(i plan.Item) bool {
	if !i.HasBase {
		mayExist := i.OnDisk.Kind != plan.Absent || k.o.swaps()
		return mayExist && displaced.InTheWay(k.dir.top, i.Path)
	}
	if !k.o.keepsEdits() || i.OnDisk.SameAsBase || i.Base.Left != nil {
		return false
	}
	return i.OnDisk.Kind == plan.Absent || displaced.InTheWay(k.dir.files(), i.Path)
}

// restoreDisplaced puts back what a rollout has replaced that is taken back.
func (k *keeper) restoreDisplaced() error { return k.displaced.Restore(k.dir.trees(), k.j) }

// dropEvery is how often a running mirror removes what was kept for a month.
const dropEvery = time.Hour

// findReplaced sets Status.Replaced to the newest directory of replaced files, after those are removed whose time is over.
func (k *keeper) findReplaced() {
	if time.Since(k.dropped) >= dropEvery {
		k.dropped = time.Now()
		if err := statedir.DropExpired(k.disk, k.o.StateDir, k.needsBackup); err != nil {
			k.o.Log.Warn("replaced files that were kept for a month cannot be removed", "dir", k.o.Dir, "error", err)
		}
	}
	keptIn := k.state.NewestReplaced()
	k.board.set(func(st *Status) { st.Replaced = keptIn })
}

// needsBackup reports whether the mirror of a journal may have been stopped during a change. It rolls that back however long the host was off.
func (k *keeper) needsBackup(journalPath string) bool {
	j, err := journal.Peek(k.disk, journalPath)
	return err != nil || j.Summary().Unfinished()
}

// DropReplaced removes what mirrors have kept for a month in a state directory, also those that are not configured any more. Do not
// call it while mirrors start: it also removes the backup of a trial that was interrupted.
func DropReplaced(stateDir string) error {
	return statedir.DropExpired(fsys.OS{}, stateDir, func(string) bool { return false })
}
