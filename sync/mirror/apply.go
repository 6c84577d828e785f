package mirror

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"
	"strings"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// chunkFiles is how many files are staged and renamed together, more only if one write has more.
const chunkFiles = 1024

// apply carries out the plan. It records paths that fail; an error that it returns concerns all of them.
func (a *applier) apply(ctx context.Context, p plan.Plan) error {
	if a.o.allOrNothing() {
		return a.applyAllOrNothing(ctx, p)
	}
	if err := a.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	if err := a.removeIdleDirs(p.Unmanaged); err != nil {
		return err
	}
	for chunk := range plan.Chunks(p.Write, chunkFiles) {
		items, err := a.makeDirs(chunk)
		if err != nil {
			return err
		}
		files, err := a.stageFiles(ctx, items)
		if err != nil {
			return err
		}
		if err := a.place(files); err != nil { // all of them within one short moment
			return err
		}
	}
	return a.removeFiles(p.Remove, p.Forget)
}

// staged is a file written beside its target.
type staged struct {
	item plan.Item
	temp string // its path until then; empty: the same file was found in place
	base plan.Base
	seen bool // the triggers have seen the content
}

// inPlaceAs is a file that is at its path already, for an outcome.
func inPlaceAs(path string, b plan.Base) staged {
	return staged{item: plan.Item{Path: path, Desired: plan.Desired{Version: b.Version}}, base: b}
}

// isOwn reports whether the mirror has written the file of an item.
func isOwn(i plan.Item) bool { return i.HasBase && !i.Base.Adopted() }

// place puts staged files where they belong.
func (a *applier) place(files []staged) error {
	files, err := a.keeper.keep(files)
	if err != nil || len(files) == 0 {
		return err
	}
	n := journal.Record{Staged: fileRecords(files), Made: a.takenOverDirs(files)}
	renames := slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" })
	var o journal.Outcome
	if renames {
		fault.Point("mirror.staged")
		// From here on a crash finishes forward: recovery renames what is still beside its target.
		if err := a.j.Append(n); err != nil {
			return errors.Join(err, a.dir.discard(files))
		}
		n = journal.Record{}
		fault.Point("mirror.noted")
		for _, f := range files {
			if f.temp == "" {
				continue
			}
			if err := a.mover.putInPlace(f); err != nil {
				o.Failed = append(o.Failed, f.item.Path)
				if general := a.todo.fail(f.item.Path, err); general != nil {
					return general
				}
				_ = a.dir.tree.Discard(f.temp) // the next sweep will find it
			}
			fault.Point("mirror.renamed")
		}
		if err := a.dir.tree.Sync(); err != nil {
			return err
		}
		fault.Point("mirror.in-place")
	}
	allRenamed := renames && len(o.Failed) == 0
	plainPull := !a.o.publishes() && !a.o.allOrNothing()
	if allRenamed && plainPull {
		// Commands need not wait for this sync. The files and the record that names them are durable, so if a power cut takes the
		// outcome, recovery finds them in place and records it again, with the runs that are due. Edits and trials need more.
		return a.ledger.recordBy(a.j.AppendUnsynced, n, o, files)
	}
	return a.ledger.record(n, o, files)
}

// takenOverDirs returns the directories in which the mirror found its own files before it had written any, as in a copy from another
// host. They become its own, and go with their last file as they do there. A directory with settings of its own stays.
func (a *applier) takenOverDirs(files []staged) (dirs []string) {
	if a.o.swaps() {
		return nil
	}
	seen := layout.NewSet(".")
	for _, f := range files {
		if f.temp != "" || isOwn(f.item) {
			continue
		}
		for d := layout.Parent(f.item.Path); !seen[d]; d = layout.Parent(d) {
			seen[d] = true
			if !a.j.MadeDir(d) && a.dir.tree.IsPlainDir(d) {
				dirs = append(dirs, d)
			}
		}
	}
	return dirs
}

func fileRecords(files []staged) []journal.File {
	lines := make([]journal.File, 0, len(files))
	for _, f := range files {
		lines = append(lines, journal.NewFile(f.item.Path, f.temp, f.base))
	}
	return lines
}

// makeDirs makes the directories of items that are missing, and returns the items that can be written.
func (a *applier) makeDirs(items []plan.Item) ([]plan.Item, error) {
	paths := make([]string, len(items))
	for n, i := range items {
		paths[n] = i.Path
	}
	unmade, err := a.mover.makeDirsOf(paths)
	if err != nil {
		return nil, err
	}
	return a.filterItems(items, func(i plan.Item) error {
		err := a.blocked(i, nil)
		if why := unmade[layout.Parent(i.Path)]; err != nil && why != nil {
			return why
		}
		return err
	})
}

// blocked returns why no file can be put at the item's path, though the files in leaving go. fs.ErrNotExist: its directory is not there.
func (a *applier) blocked(i plan.Item, leaving layout.Set) error {
	d, err := a.dir.tree.Open(layout.Parent(i.Path))
	if errors.Is(err, tree.ErrFileInWay) && leaving.HasAncestorOf(i.Path) {
		return nil
	}
	if err != nil {
		return err
	}
	info, err := d.Lstat(layout.Name(i.Path))
	if errors.Is(err, fs.ErrNotExist) || (err == nil && !info.IsDir()) {
		return nil
	}
	if err != nil {
		return err
	}
	if a.dir.tree.Walk(i.Path, func(path string) error {
		if leaving[path] {
			return nil
		}
		return tree.ErrDirInWay
	}) != nil {
		return tree.ErrDirInWay
	}
	return nil
}

// filterItems returns the items for which check finds nothing. The others fail.
func (a *applier) filterItems(items []plan.Item, check func(plan.Item) error) (able []plan.Item, err error) {
	for _, i := range items {
		if err := check(i); err == nil {
			able = append(able, i)
		} else if general := a.todo.fail(i.Path, err); general != nil {
			return nil, general
		}
	}
	return able, nil
}

// stageAll stages items in pieces, the newest first: the source soon forgets the versions of a path that changes all the time.
func (a *applier) stageAll(ctx context.Context, items []plan.Item) (files []staged, err error) {
	items = slices.SortedStableFunc(slices.Values(items), func(a, b plan.Item) int { return b.Desired.Version.Compare(a.Desired.Version) })
	for chunk := range plan.Chunks(items, chunkFiles) {
		more, err := a.stageFiles(ctx, chunk)
		if err != nil {
			return nil, err
		}
		files = append(more, files...) // they appear in the order of their versions
	}
	return files, nil
}

// stageFiles fetches the items' contents and writes them beside their targets, durably. What the source does not have any more is
// left out, together with all others of the same write. After an error nothing is left beside the targets.
func (a *applier) stageFiles(ctx context.Context, items []plan.Item) ([]staged, error) {
	var files []staged
	pool := fsys.NewSyncPool(len(items))
	gone, err := a.fetcher.fetch(ctx, items, func(i plan.Item, f File, r io.Reader) error {
		got, err := a.stageFile(i, r, pool)
		if err != nil {
			return a.todo.fail(i.Path, err)
		}
		got.seen = f.Repeats && got.temp == ""
		files = append(files, got)
		return nil
	})
	files, syncErr := a.dropUnsynced(files, pool.Wait())
	err = errors.Join(err, syncErr)
	if err != nil {
		return nil, errors.Join(err, a.dir.discard(files))
	}
	return a.dropIncompleteWrites(files, gone)
}

// dropUnsynced returns the files that could be synced to disk.
func (a *applier) dropUnsynced(files []staged, failed map[string]error) (whole []staged, err error) {
	for _, f := range files {
		why := failed[f.item.Path]
		if why == nil || f.temp == "" {
			whole = append(whole, f)
			continue
		}
		_ = a.dir.top.Discard(f.temp) // the sweep will find it
		err = errors.Join(err, a.todo.fail(f.item.Path, why))
	}
	return whole, err
}

// dropIncompleteWrites discards the files of writes of which something is gone: they wait for the watch, which is about to say so.
func (a *applier) dropIncompleteWrites(files []staged, gone map[string]plan.Item) ([]staged, error) {
	incomplete := map[record.ID]bool{}
	for _, i := range gone {
		incomplete[i.Desired.Version.Write] = true
	}
	a.todo.outdate(len(incomplete))
	var stay, out []staged
	for _, f := range files {
		if incomplete[f.item.Desired.Version.Write] {
			out = append(out, f)
		} else {
			stay = append(stay, f)
		}
	}
	if err := a.dir.discard(out); err != nil {
		return nil, errors.Join(err, a.dir.discard(stay))
	}
	// Fetch returns them in any order; they appear in that of their versions.
	slices.SortFunc(stay, func(a, b staged) int { return plan.ByVersion(a.item, b.item) })
	return stay, nil
}

// stageFile writes one file beside its target, unless the target is the same already.
func (a *applier) stageFile(i plan.Item, r io.Reader, pool *fsys.SyncPool) (staged, error) {
	at := i.Path
	if a.o.allOrNothing() {
		at = layout.NextDir + "/" + i.Path
		if err := a.dir.top.MakeStagingDirs(layout.Parent(i.Path), a.dir.tree, a.o.swaps()); err != nil {
			return staged{}, err
		}
	}
	temp := layout.Join(layout.Parent(at), layout.TempName())
	f, b, err := a.dir.top.Stage(temp, i.Desired, r)
	if err != nil {
		return staged{}, err
	}
	err = a.inherit(i, f)
	if err == nil {
		b.Forced, err = a.dir.top.Forced(temp, i.Desired.Mode)
	}
	if err == nil && a.o.allOrNothing() { // a program that searches all directories finds no part of a file under its name
		err = a.dir.top.Move(temp, at)
	}
	if err != nil {
		return staged{}, errors.Join(err, f.Close(), a.dir.top.Discard(temp))
	}
	if a.o.allOrNothing() {
		temp = at
	}
	b.Version, b.Expires, b.MadeOf = i.Desired.Version, i.Desired.Expires, i.Desired.MadeOf
	if a.o.publishes() {
		b.Mode = i.Desired.Mode
	}
	if a.inPlace(i, b) {
		_ = f.Close() // it is removed
		a.setModTime(i)
		return staged{item: i, base: b}, a.dir.top.Discard(temp)
	}
	pool.Sync(i.Path, f)
	return staged{item: i, temp: temp, base: b}, nil
}

// inherit gives a staged file the extended attributes of the one that it replaces, and records those that are lost. In a mirror of
// one file it also gives the owner and group, where the mirror has none.
func (a *applier) inherit(i plan.Item, staged fsys.File) error {
	delete(a.todo.lostAttributes, i.Path)
	if info, err := a.dir.tree.Lstat(i.Path); err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // there is none
	}
	if a.o.File != "" {
		if err := a.dir.tree.KeepOwner(i.Path, staged, i.Desired.Mode); err != nil {
			return err
		}
	}
	old, err := a.dir.tree.OpenFile(i.Path)
	if err != nil {
		return nil //nolint:nilerr // it is gone meanwhile, or not ours to read
	}
	defer old.Close() //nolint:errcheck // read only
	if lost := fsys.KeepAttributes(old, staged, i.Desired.Mode); len(lost) > 0 {
		a.todo.lostAttributes[i.Path] = strings.Join(lost, ", ")
	}
	return nil
}

// setModTime gives a file that was found in place the time of its version, as it has on other hosts. In a mirror that publishes, the
// time is that of an edit.
func (a *applier) setModTime(i plan.Item) {
	at := i.Desired.Version.HLC.Time()
	if a.o.publishes() || i.Desired.Version.HLC == 0 || i.OnDisk.ModTime.Equal(at) {
		return
	}
	if d, err := a.dir.tree.Open(layout.Parent(i.Path)); err == nil {
		_ = d.Touch(layout.Name(i.Path), at) // the file of another user keeps its time
	}
}

// inPlace reports whether the file on disk is what was just staged, and needs no trial. A file of the mirror that has its next content
// already does need one: a rollback has left it there, or somebody has edited it.
func (a *applier) inPlace(i plan.Item, b plan.Base) bool {
	if a.dir.observe(&i) != nil || i.Base.Left != nil {
		return false
	}
	looksSame := i.OnDisk.Kind == plan.Regular && i.OnDisk.Size == b.Size && i.OnDisk.AttrsOK
	if !looksSame {
		return false
	}
	if i.HasBase && i.OnDisk.SameAsBase {
		return i.Base.Hash == b.Hash
	}
	if isOwn(i) && a.o.Mode == ModePull && a.onTrial() {
		return false
	}
	i.Base, i.HasBase = b, true
	err := a.dir.observe(&i)
	return err == nil && i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase && i.OnDisk.AttrsOK
}
