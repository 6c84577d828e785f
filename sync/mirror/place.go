package mirror

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"slices"

	"syncagent/internal/progress"
	"syncagent/internal/record"
	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// chunkFiles is how many files are staged and renamed together, more only if one write has more.
const chunkFiles = 1024

// placer stages, places and removes files and directories, for changes and for their rollbacks.
type placer struct {
	site
	root     *rootSettings
	ledger   *ledger
	fetcher  *fetcher
	settler  *settler
	keeper   *keeper
	settings *settingsTrial
	staging  *staging
	writers  *staleWriters

	unjudged []string // directories that may go, see dropDirs
}

// apply carries out a plan piece by piece. It records paths that fail; an error that it returns concerns all of them.
func (pl *placer) apply(ctx context.Context, p plan.Plan) error {
	if err := pl.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	if err := pl.removeIdleDirs(p.Unmanaged); err != nil {
		return err
	}
	for chunk := range plan.Chunks(p.Write, chunkFiles) {
		items, err := pl.makeDirs(chunk)
		if err != nil {
			return err
		}
		files, err := pl.stageFiles(ctx, items, false)
		if err != nil {
			return err
		}
		if err := pl.place(files); err != nil { // all of them within one short moment
			return err
		}
	}
	return pl.removeFiles(p.Remove, p.Forget)
}

// staged is a file written beside its target.
type staged struct {
	item plan.Item
	temp string // its path until then; empty: the same file was found in place
	base plan.Base
	seen bool // the triggers have seen the content

	oldMode fs.FileMode // of the file that it replaces; 0: there is none
}

// inPlaceAs is a file that is at its path already, for an outcome.
func inPlaceAs(path string, b plan.Base) staged {
	return staged{item: plan.Item{Path: path, Desired: plan.Desired{Version: b.Version}}, base: b}
}

// isOwn reports whether the mirror has written the file of an item.
func isOwn(i plan.Item) bool { return i.HasBase && !i.Base.Adopted() }

// place puts staged files where they belong.
func (pl *placer) place(files []staged) error {
	if err := pl.settings.keepReplaced(files); err != nil {
		return errors.Join(err, pl.dir.discard(files))
	}
	files, err := pl.keeper.keep(files)
	if err != nil || len(files) == 0 {
		return err
	}
	n := journal.Record{Staged: fileRecords(files)}
	renames := slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" })
	var o journal.Outcome
	if renames {
		fault.Point("mirror.staged")
		// From here on a crash finishes forward: recovery renames what is still beside its target.
		if err := pl.j.Append(n); err != nil {
			return errors.Join(err, pl.dir.discard(files))
		}
		n = journal.Record{}
		fault.Point("mirror.noted")
		for _, f := range files {
			if f.temp == "" {
				continue
			}
			if err := pl.putInPlace(f); err != nil {
				o.Failed = append(o.Failed, f.item.Path)
				if general := pl.todo.fail(f.item.Path, err); general != nil {
					return general
				}
				_ = pl.dir.files().Discard(f.temp) // the next sweep will find it
			}
			fault.Point("mirror.renamed")
		}
		if err := pl.dir.files().Sync(); err != nil {
			return err
		}
		fault.Point("mirror.in-place")
	}
	for _, f := range files {
		if f.item.StaysClosed && !slices.Contains(o.Failed, f.item.Path) { // the next plan publishes its mode
			pl.settler.wait(f.item.Path, 0)
		}
	}
	allRenamed := renames && len(o.Failed) == 0
	plainPull := !pl.o.publishes() && !pl.o.allOrNothing()
	if allRenamed && plainPull {
		// Commands need not wait for this sync. The files and the record that names them are durable, so if a power cut takes the
		// outcome, recovery finds them in place and records it again, with the runs that are due. Edits and trials need more.
		return pl.ledger.recordBy(pl.j.AppendUnsynced, n, o, files)
	}
	return pl.ledger.record(n, o, files)
}

func fileRecords(files []staged) []journal.File {
	lines := make([]journal.File, 0, len(files))
	for _, f := range files {
		lines = append(lines, journal.NewFile(f.item.Path, f.temp, f.base))
	}
	return lines
}

// makeDirs makes the directories of items that are missing, and returns the items that can be written.
func (pl *placer) makeDirs(items []plan.Item) ([]plan.Item, error) {
	unmade, err := pl.makeDirsOf(plan.Paths(items))
	if err != nil {
		return nil, err
	}
	return pl.filterItems(items, func(i plan.Item) error {
		err := pl.blocked(i, nil)
		if why := unmade[layout.Parent(i.Path)]; err != nil && why != nil {
			return why
		}
		return err
	})
}

// blocked returns why no file can be put at the item's path, though the files in leaving go. fs.ErrNotExist: its directory is not there.
func (pl *placer) blocked(i plan.Item, leaving layout.Set) error {
	d, err := pl.dir.files().Open(layout.Parent(i.Path))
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
	if pl.dir.files().Walk(i.Path, func(path string) error {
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
func (pl *placer) filterItems(items []plan.Item, check func(plan.Item) error) (able []plan.Item, err error) {
	for _, i := range items {
		if err := check(i); err == nil {
			able = append(able, i)
		} else if general := pl.todo.fail(i.Path, err); general != nil {
			return nil, general
		}
	}
	return able, nil
}

// stageAll stages items in pieces, the newest first: the source soon forgets the versions of a path that changes all the time.
func (pl *placer) stageAll(ctx context.Context, items []plan.Item, onTrial bool) (files []staged, err error) {
	items = slices.SortedStableFunc(slices.Values(items), func(a, b plan.Item) int { return b.Desired.Version.Compare(a.Desired.Version) })
	for chunk := range plan.Chunks(items, chunkFiles) {
		more, err := pl.stageFiles(ctx, chunk, onTrial)
		if err != nil {
			return nil, err
		}
		files = append(more, files...) // they appear in the order of their versions
	}
	return files, nil
}

// stageFiles fetches the items' contents and writes them beside their targets, durably. What the source does not have any more is
// left out, together with all others of the same write. After an error nothing is left beside the targets.
func (pl *placer) stageFiles(ctx context.Context, items []plan.Item, onTrial bool) ([]staged, error) {
	pl.staging.add(items)
	var files []staged
	pool := fsys.NewSyncPool(len(items))
	gone, err := pl.fetcher.fetch(ctx, items, func(i plan.Item, f File, r io.Reader) error {
		runsOther := onTrial && pl.postponed.isOn() // then the old bytes are new to the application, and need their probe
		reloads := (f.Reload || runsOther) && isOwn(i) && f.Version.HLC > i.Base.Version.HLC
		got, err := pl.stageFile(i, r, pool, onTrial, reloads)
		if err != nil {
			return pl.todo.fail(i.Path, err)
		}
		repeats := f.Repeats && got.base.Hash == i.Base.Hash && !pl.commandFailed(i.Path) // not if an edit has brought the content
		got.seen = (repeats || i.WasThere() || i.Base.OutlastsReload(f.Version)) && got.temp == ""
		files = append(files, got)
		return nil
	})
	files, syncErr := pl.dropUnsynced(files, pool.Wait())
	err = errors.Join(err, syncErr)
	if err != nil {
		return nil, errors.Join(err, pl.dir.discard(files))
	}
	return pl.dropIncompleteWrites(files, gone)
}

// commandFailed reports whether a command has failed for the file as it is. Without another run, its next version would count as passed.
func (pl *placer) commandFailed(path string) bool {
	_, _, _, verdict := pl.j.Progress(path)
	return verdict.Result == progress.ResultRefused
}

// dropUnsynced returns the files that could be synced to disk.
func (pl *placer) dropUnsynced(files []staged, failed map[string]error) (whole []staged, err error) {
	for _, f := range files {
		why := failed[f.item.Path]
		if why == nil || f.temp == "" {
			whole = append(whole, f)
			continue
		}
		_ = pl.dir.top.Discard(f.temp) // the sweep will find it
		err = errors.Join(err, pl.todo.fail(f.item.Path, why))
	}
	return whole, err
}

// dropIncompleteWrites discards the files of writes of which something is gone: they wait for the watch, which is about to say so.
func (pl *placer) dropIncompleteWrites(files []staged, gone map[string]plan.Item) ([]staged, error) {
	incomplete := map[record.ID]bool{}
	for _, i := range gone {
		incomplete[i.Desired.Version.Write] = true
	}
	pl.todo.outdate(len(incomplete))
	var stay, out []staged
	for _, f := range files {
		if incomplete[f.item.Desired.Version.Write] {
			out = append(out, f)
		} else {
			stay = append(stay, f)
		}
	}
	if err := pl.dir.discard(out); err != nil {
		return nil, errors.Join(err, pl.dir.discard(stay))
	}
	// Fetch returns them in any order; they appear in that of their versions.
	slices.SortFunc(stay, func(a, b staged) int { return plan.ByVersion(a.item, b.item) })
	return stay, nil
}

// stageFile writes one file beside its target, unless the target is the same already and no reload is forced. It keeps its temporary
// name, so that a program which reads all subdirectories does not load it.
func (pl *placer) stageFile(i plan.Item, r io.Reader, pool *fsys.SyncPool, onTrial, reloads bool) (staged, error) {
	at := i.Path
	if pl.o.allOrNothing() {
		at = layout.NextDir + "/" + i.Path
		if err := pl.dir.top.MakeStagingDirs(layout.Parent(i.Path), pl.dir.files(), pl.o.swaps()); err != nil {
			return staged{}, err
		}
	}
	next := pl.inheritedAttrs(i)
	i.Base.Kept = next.kept
	i.Desired.Mode = next.modeFor(i.Desired)
	if i.StaysClosed {
		i.Desired.Mode = i.OnDisk.Mode
	}
	temp := layout.TempBeside(at)
	f, b, err := pl.dir.top.Stage(temp, i.Desired, r)
	if err != nil {
		return staged{}, err
	}
	b.Kept, err = pl.inherit(i, next, f, b)
	if err == nil {
		b.Forced, err = pl.dir.top.Forced(temp, i.Desired.Mode)
	}
	if err != nil {
		return staged{}, errors.Join(err, f.Close(), pl.dir.top.Discard(temp))
	}
	b.Version, b.Expires, b.MadeOf = i.Desired.Version, i.Desired.Expires, i.Desired.MadeOf
	limited := i.Desired.SourceMode != 0 && i.Desired.Mode != fs.FileMode(i.Desired.SourceMode) && !i.Desired.KeepsMode
	if pl.o.publishes() || i.Desired.Mode&0o004 == 0 || limited {
		b.Mode = i.Desired.Mode
	}
	if i.StaysClosed { // the next plan finds the chmod, and publishes it on top of this version
		b.Mode |= 0o004
	}
	if !reloads && pl.inPlace(i, b, onTrial) {
		_ = f.Close() // it is removed
		pl.setModTime(i)
		return staged{item: i, base: b}, pl.dir.top.Discard(temp)
	}
	file := staged{item: i, temp: temp, base: b, oldMode: next.old.Mode}
	pl.makeNewer(file)
	pool.Sync(i.Path, f)
	return file, nil
}

// inPlace reports whether the file on disk is what was just staged, and needs no trial. A file of the mirror that has its next content
// already does need one: a rollback has left it there, or somebody has edited it.
func (pl *placer) inPlace(i plan.Item, b plan.Base, onTrial bool) bool {
	if pl.dir.observe(&i) != nil || i.Base.Left != nil {
		return false
	}
	looksSame := i.OnDisk.Kind == plan.Regular && i.OnDisk.Size == b.Size && i.OnDisk.AttrsOK
	if !looksSame {
		return false
	}
	if i.HasBase && i.OnDisk.SameAsBase {
		return i.Base.Hash == b.Hash
	}
	if isOwn(i) && pl.o.Mode == ModePull && onTrial {
		return false
	}
	i.Base, i.HasBase = b, true
	err := pl.dir.observe(&i)
	return err == nil && i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase && i.OnDisk.AttrsOK
}

// writable returns the writes that can be done once p.RemoveFirst is gone.
func (pl *placer) writable(p plan.Plan) ([]plan.Item, error) {
	leaving := layout.NewSet(plan.Paths(p.RemoveFirst)...)
	inTheWay := map[string]bool{} // by name in the root
	return pl.filterItems(p.Write, func(i plan.Item) error {
		err := pl.blocked(i, leaving)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // else the directory will be made
			return err
		}
		name := layout.First(i.Path)
		if _, known := inTheWay[name]; !known {
			inTheWay[name] = pl.blocksLink(name)
		}
		if inTheWay[name] {
			return tree.ErrDirInWay
		}
		return nil
	})
}

// blocksLink reports whether a directory has a name in the root that has to become a link.
func (pl *placer) blocksLink(name string) bool {
	if !pl.dir.hasLive() && !pl.o.swaps() {
		return false
	}
	if info, err := pl.dir.top.Lstat(name); err != nil || !info.IsDir() {
		return false
	}
	return pl.dir.hasLive() || !pl.mayBecomeLink(name) // a preview makes no first generation
}

// replace makes the change visible.
func (pl *placer) replace(p plan.Plan, files []staged) error {
	if err := pl.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	items := make([]plan.Item, 0, len(files))
	for _, f := range files {
		items = append(items, f.item)
	}
	if _, err := pl.makeDirs(items); err != nil {
		return err
	}
	files = slices.DeleteFunc(files, func(f staged) bool { _, failed := pl.todo.failure(f.item.Path); return failed })
	if err := pl.place(files); err != nil {
		return err
	}
	return pl.removeFiles(p.Remove, p.Forget)
}

func (pl *placer) clearNext() {
	if err := pl.dir.top.ClearDir(layout.NextDir); err != nil {
		pl.o.Log.Warn("cannot remove staged files", "dir", pl.o.Dir, "error", err)
	}
}

// failsAny reports whether a path that the plan changes has failed.
func (pl *placer) failsAny(p plan.Plan) bool {
	return slices.ContainsFunc(p.Changes(), func(i plan.Item) bool { _, failed := pl.todo.failure(i.Path); return failed })
}

// findDeletes asks the source which writes the removals of a plan belong to. A watch says that only once, and a list never.
func (pl *placer) findDeletes(ctx context.Context, p *plan.Plan) error {
	if pl.o.File != "" { // it has no other path
		return nil
	}
	unknown := map[string]record.Version{}
	for _, i := range p.Removals() {
		if i.ChangedBy.IsZero() && !i.Expired {
			unknown[pl.o.absolute(i.Path)] = i.Base.Version
		}
	}
	ends, err := pl.fetcher.Lifetimes(ctx, unknown)
	for _, items := range [][]plan.Item{p.RemoveFirst, p.Remove} {
		for n, i := range items {
			items[n].ChangedBy = cmp.Or(i.ChangedBy, ends[pl.o.absolute(i.Path)].Deleted)
		}
	}
	return err
}

// withoutFailedWrites returns the plan without the writes of which a path failed. It is for changes that become visible as a
// whole. All paths of a failed write wait, and so do removals that may be a part of it.
func (pl *placer) withoutFailedWrites(p plan.Plan) plan.Plan {
	why := map[record.ID]string{}
	for _, i := range p.Changes() {
		if reason, failed := pl.todo.failure(i.Path); failed {
			text := "it waits for " + pl.o.absolute(i.Path) + ", which cannot be written: " + reason
			why[i.WriteID()], why[record.ID{}] = text, text
		}
	}
	p.DropChanges(func(i plan.Item) bool {
		if _, failed := pl.todo.failure(i.Path); failed {
			return true
		}
		reason, waits := why[i.WriteID()]
		if !waits || i.GoesAlone() {
			return false
		}
		pl.todo.setFailing(i.Path, reason)
		return true
	})
	return p
}
