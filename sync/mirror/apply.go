package mirror

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
	"syncagent/sync/trigger"
)

// chunkFiles is how many files are staged and renamed together, more only if one write has more.
const chunkFiles = 1024

// apply carries out the plan. It records paths that fail; an error that it returns concerns all of them.
func (s *session) apply(ctx context.Context, p plan.Plan) error {
	if s.m.allOrNothing() {
		return s.applyAllOrNothing(ctx, p)
	}
	if err := s.removeFiles(p.RemoveFirst, nil); err != nil {
		return err
	}
	if err := s.removeIdleDirs(p.Unmanaged); err != nil {
		return err
	}
	for chunk := range plan.Chunks(p.Write, chunkFiles) {
		items, err := s.makeDirs(chunk)
		if err != nil {
			return err
		}
		files, err := s.stageFiles(ctx, items)
		if err != nil {
			return err
		}
		if err := s.place(files); err != nil { // all of them within one short moment
			return err
		}
	}
	return s.removeFiles(p.Remove, p.Forget)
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

// place puts staged files where they belong.
func (s *session) place(files []staged) error {
	files, err := s.keeper.keep(files)
	if err != nil || len(files) == 0 {
		return err
	}
	n := journal.Record{Staged: fileRecords(files), Made: s.takenOverDirs(files)}
	renames := slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" })
	var o journal.Outcome
	if renames {
		fault.Point("mirror.staged")
		// From here on a crash finishes forward: recovery renames what is still beside its target.
		if err := s.j.Append(n); err != nil {
			return errors.Join(err, s.discard(files))
		}
		n = journal.Record{}
		fault.Point("mirror.noted")
		for _, f := range files {
			if f.temp == "" {
				continue
			}
			if err := s.putInPlace(f); err != nil {
				o.Failed = append(o.Failed, f.item.Path)
				if general := s.fail(f.item.Path, err); general != nil {
					return general
				}
				_ = s.tree.Discard(f.temp) // the next sweep will find it
			}
			fault.Point("mirror.renamed")
		}
		if err := s.tree.Sync(); err != nil {
			return err
		}
		fault.Point("mirror.in-place")
	}
	if renames && len(o.Failed) == 0 && s.m.sink == nil && !s.m.allOrNothing() {
		// Commands need not wait for this sync. The files and the record that names them are durable, so if a power cut takes the
		// outcome, recovery finds them in place and records it again, with the runs that are due. Edits and trials need more.
		return s.recordOutcomeBy(s.j.AppendUnsynced, n, o, files)
	}
	return s.recordOutcome(n, o, files)
}

// takenOverDirs returns the directories in which the mirror found its own files before it had written any, as in a copy from another
// host. They become its own, and go with their last file as they do there. A directory with settings of its own stays.
func (s *session) takenOverDirs(files []staged) (dirs []string) {
	if s.m.swaps() {
		return nil
	}
	seen := layout.NewSet(".")
	for _, f := range files {
		if f.temp != "" || f.item.HasBase && !f.item.Base.Adopted() {
			continue
		}
		for d := layout.Parent(f.item.Path); !seen[d]; d = layout.Parent(d) {
			seen[d] = true
			if !s.j.MadeDir(d) && s.tree.IsPlainDir(d) {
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

// recordOutcome writes an outcome to the journal, after what is in n, and collects the changes for the triggers.
func (s *session) recordOutcome(n journal.Record, o journal.Outcome, files []staged) error {
	return s.recordOutcomeBy(s.j.Append, n, o, files)
}

func (s *session) recordOutcomeBy(write func(journal.Record) error, n journal.Record, o journal.Outcome, files []staged) error {
	var changes []trigger.Change
	for _, f := range files {
		if !f.seen && !slices.Contains(o.Failed, f.item.Path) {
			changes = append(changes, trigger.Change{
				Path: s.desired.Absolute(f.item.Path), Write: f.item.Desired.Version.WriteString(),
			})
		}
	}
	for _, g := range o.Gone {
		changes = append(changes, trigger.Change{Path: s.desired.Absolute(g.Path), Write: g.Write})
	}
	if s.checker.withholds {
		s.checker.withheld, changes = append(s.checker.withheld, changes...), nil
	}
	for _, c := range changes {
		for _, t := range s.m.o.Triggers.Covering(c.Path) {
			if !slices.Contains(o.Due, t) {
				o.Due = append(o.Due, t)
			}
		}
	}
	n.Done, o.More = &o, s.stepper.Guarded
	if err := write(n); err != nil {
		return err
	}
	fault.Point("mirror.settled")
	for _, f := range files {
		delete(s.dirty, f.item.Path)
		if f.base.Forced.Valid && !slices.Contains(o.Failed, f.item.Path) {
			s.noteForced(f.item.Path, f.base.Forced)
		}
	}
	for _, g := range o.Gone {
		delete(s.dirty, g.Path)
		delete(s.m.verified, g.Path)
	}
	s.changes = append(s.changes, changes...)
	return nil
}

// makeDirs makes the directories of items that are missing, and returns the items that can be written.
func (s *session) makeDirs(items []plan.Item) ([]plan.Item, error) {
	paths := make([]string, len(items))
	for n, i := range items {
		paths[n] = i.Path
	}
	unmade, err := s.makeDirsOf(paths)
	if err != nil {
		return nil, err
	}
	return s.filterItems(items, func(i plan.Item) error {
		err := s.blocked(i, nil)
		if why := unmade[layout.Parent(i.Path)]; err != nil && why != nil {
			return why
		}
		return err
	})
}

// makeDirsOf makes the directories above paths that are missing. Unmade says why some cannot be made.
func (s *session) makeDirsOf(paths []string) (unmade map[string]error, err error) {
	missing, unmade := layout.Set{}, map[string]error{}
	for _, path := range paths {
		for d := layout.Parent(path); d != "."; d = layout.Parent(d) {
			if _, err := s.tree.Open(d); !errors.Is(err, fs.ErrNotExist) {
				break
			}
			missing[d] = true
		}
	}
	if len(missing) == 0 {
		return nil, nil
	}
	dirs := slices.Sorted(maps.Keys(missing)) // parents first
	// The journal names them before they exist, so that we know after a crash which directories are ours.
	if err := s.j.Append(journal.Record{Made: dirs}); err != nil {
		return nil, err
	}
	fault.Point("mirror.directories-noted")
	for _, d := range dirs {
		err := s.tree.MakeDir(d)
		if err != nil && unmade[layout.Parent(d)] != nil {
			err = unmade[layout.Parent(d)]
		}
		if err != nil {
			unmade[d] = err
		}
	}
	return unmade, nil
}

// blocked returns why no file can be put at the item's path, though the files in leaving go. fs.ErrNotExist: its directory is not there.
func (s *session) blocked(i plan.Item, leaving layout.Set) error {
	d, err := s.tree.Open(layout.Parent(i.Path))
	if errors.Is(err, tree.ErrFileInWay) && leaving.HasAncestorOf(i.Path) {
		return nil
	}
	if err != nil {
		return err
	}
	info, err := d.Lstat(layout.Name(i.Path))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return nil
	}
	if err != nil {
		return err
	}
	if s.tree.Walk(i.Path, func(path string) error {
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
func (s *session) filterItems(items []plan.Item, check func(plan.Item) error) (able []plan.Item, err error) {
	for _, i := range items {
		if err := check(i); err == nil {
			able = append(able, i)
		} else if general := s.fail(i.Path, err); general != nil {
			return nil, general
		}
	}
	return able, nil
}

// stageAll stages items in pieces, the newest first: the source soon forgets the versions of a path that changes all the time.
func (s *session) stageAll(ctx context.Context, items []plan.Item) (files []staged, err error) {
	items = slices.SortedStableFunc(slices.Values(items), func(a, b plan.Item) int { return b.Desired.Version.Compare(a.Desired.Version) })
	for chunk := range plan.Chunks(items, chunkFiles) {
		more, err := s.stageFiles(ctx, chunk)
		if err != nil {
			return nil, err
		}
		files = append(more, files...) // they appear in the order of their versions
	}
	return files, nil
}

// fetch calls fn for items with what the source has of their versions, and returns those that it does not have any more.
func (s *session) fetch(ctx context.Context, items []plan.Item, fn func(i plan.Item, f File, r io.Reader) error) (gone map[string]plan.Item, err error) {
	gone = make(map[string]plan.Item, len(items))
	versions := make(map[string]record.Version, len(items))
	for _, i := range items {
		abs := s.desired.Absolute(i.Path)
		gone[abs], versions[abs] = i, i.Desired.Version
	}
	err = s.m.src.Fetch(ctx, versions, func(f File, r io.Reader) error {
		i, asked := gone[f.Path]
		if !asked || f.Version != i.Desired.Version && !f.Version.IsZero() { // it has none if the value is damaged
			return nil
		}
		delete(gone, f.Path)
		return fn(i, f, s.m.work.Reader(r))
	})
	if err != nil {
		return nil, fmt.Errorf("fetch files: %w", err)
	}
	return gone, nil
}

// stageFiles fetches the items' contents and writes them beside their targets, durably. What the source does not have any more is
// left out, together with all others of the same write. After an error nothing is left beside the targets.
func (s *session) stageFiles(ctx context.Context, items []plan.Item) ([]staged, error) {
	var files []staged
	pool := fsys.NewSyncPool(len(items))
	gone, err := s.fetch(ctx, items, func(i plan.Item, f File, r io.Reader) error {
		got, err := s.stageFile(i, r, pool)
		if err != nil {
			return s.fail(i.Path, err)
		}
		got.seen = f.Repeats && got.temp == ""
		files = append(files, got)
		return nil
	})
	files, syncErr := s.dropUnsynced(files, pool.Wait())
	err = errors.Join(err, syncErr)
	if err != nil {
		return nil, errors.Join(err, s.discard(files))
	}
	return s.dropIncompleteWrites(files, gone)
}

// dropUnsynced returns the files that could be synced to disk.
func (s *session) dropUnsynced(files []staged, failed map[string]error) (whole []staged, err error) {
	for _, f := range files {
		why := failed[f.item.Path]
		if why == nil || f.temp == "" {
			whole = append(whole, f)
			continue
		}
		_ = s.top.Discard(f.temp) // the sweep will find it
		err = errors.Join(err, s.fail(f.item.Path, why))
	}
	return whole, err
}

// dropIncompleteWrites discards the files of writes of which something is gone: they wait for the watch, which is about to say so.
func (s *session) dropIncompleteWrites(files []staged, gone map[string]plan.Item) ([]staged, error) {
	incomplete := map[record.ID]bool{}
	for _, i := range gone {
		incomplete[i.Desired.Version.Write] = true
	}
	s.outdated += len(incomplete)
	var stay, out []staged
	for _, f := range files {
		if incomplete[f.item.Desired.Version.Write] {
			out = append(out, f)
		} else {
			stay = append(stay, f)
		}
	}
	if err := s.discard(out); err != nil {
		return nil, errors.Join(err, s.discard(stay))
	}
	// Fetch returns them in any order; they appear in that of their versions.
	slices.SortFunc(stay, func(a, b staged) int { return plan.ByVersion(a.item, b.item) })
	return stay, nil
}

// stageFile writes one file beside its target, unless the target is the same already.
func (s *session) stageFile(i plan.Item, r io.Reader, pool *fsys.SyncPool) (staged, error) {
	at := i.Path
	if s.m.allOrNothing() {
		at = layout.NextDir + "/" + i.Path
		if err := s.top.MakeStagingDirs(layout.Parent(i.Path), s.tree, s.m.swaps()); err != nil {
			return staged{}, err
		}
	}
	temp := layout.Join(layout.Parent(at), layout.TempName())
	f, b, err := s.top.Stage(temp, i.Desired, r)
	if err != nil {
		return staged{}, err
	}
	err = s.inherit(i, f)
	if err == nil {
		b.Forced, err = s.top.Forced(temp, i.Desired.Mode)
	}
	if err == nil && s.m.allOrNothing() { // a program that searches all directories finds no part of a file under its name
		err = s.top.Move(temp, at)
	}
	if err != nil {
		return staged{}, errors.Join(err, f.Close(), s.top.Discard(temp))
	}
	if s.m.allOrNothing() {
		temp = at
	}
	b.Version, b.Expires, b.MadeOf = i.Desired.Version, i.Desired.Expires, i.Desired.MadeOf
	if s.m.sink != nil {
		b.Mode = i.Desired.Mode
	}
	if s.inPlace(i, b) {
		_ = f.Close() // it is removed
		s.setModTime(i)
		return staged{item: i, base: b}, s.top.Discard(temp)
	}
	pool.Sync(i.Path, f)
	return staged{item: i, temp: temp, base: b}, nil
}

// inherit gives a staged file the extended attributes of the one that it replaces, and records those that are lost. In a mirror of
// one file it also gives the owner and group, where the mirror has none.
func (s *session) inherit(i plan.Item, staged fsys.File) error {
	delete(s.lostAttributes, i.Path)
	if info, err := s.tree.Lstat(i.Path); err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // there is none
	}
	if s.m.o.File != "" {
		if err := s.tree.KeepOwner(i.Path, staged, i.Desired.Mode); err != nil {
			return err
		}
	}
	old, err := s.tree.OpenFile(i.Path)
	if err != nil {
		return nil //nolint:nilerr // it is gone meanwhile, or not ours to read
	}
	defer old.Close() //nolint:errcheck // read only
	if lost := fsys.KeepAttributes(old, staged, i.Desired.Mode); len(lost) > 0 {
		s.lostAttributes[i.Path] = strings.Join(lost, ", ")
	}
	return nil
}

// setModTime gives a file that was found in place the time of its version, as it has on other hosts. In a mirror that publishes, the
// time is that of an edit.
func (s *session) setModTime(i plan.Item) {
	at := i.Desired.Version.HLC.Time()
	if s.m.sink != nil || i.Desired.Version.HLC == 0 || i.OnDisk.ModTime.Equal(at) {
		return
	}
	if d, err := s.tree.Open(layout.Parent(i.Path)); err == nil {
		_ = d.Touch(layout.Name(i.Path), at) // the file of another user keeps its time
	}
}

// inPlace reports whether the file on disk is what was just staged, and needs no trial. A file of the mirror that has its next content
// already does need one: a rollback has left it there, or somebody has edited it.
func (s *session) inPlace(i plan.Item, b plan.Base) bool {
	if err := s.observe(&i); err != nil || i.Base.Left != nil || i.OnDisk.Kind != plan.Regular || i.OnDisk.Size != b.Size || !i.OnDisk.AttrsOK {
		return false
	}
	if i.HasBase && i.OnDisk.SameAsBase {
		return i.Base.Hash == b.Hash
	}
	if i.HasBase && !i.Base.Adopted() && s.m.o.Mode == ModePull && s.rollback.onTrial() {
		return false
	}
	i.Base, i.HasBase = b, true
	err := s.observe(&i)
	return err == nil && i.OnDisk.Kind == plan.Regular && i.OnDisk.SameAsBase && i.OnDisk.AttrsOK
}

// discard removes staged files that will not be used.
func (s *session) discard(files []staged) error {
	var err error
	for _, f := range files {
		err = errors.Join(err, s.top.Discard(f.temp))
	}
	return err
}
