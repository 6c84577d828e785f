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
	"sync"

	"golang.org/x/sync/errgroup"

	"syncagent/crdtstore/fault"
	"syncagent/crdtstore/record"
	"syncagent/sync/trigger"
)

// chunkFiles is how many files are staged and renamed together, more only if one write has more.
const chunkFiles = 1024

// apply carries out the plan. It records paths that fail; an error that it returns concerns all of them.
func (s *session) apply(ctx context.Context, p plan) error {
	if s.m.whole() {
		return s.applyWhole(ctx, p)
	}
	if err := s.removeFiles(p.clear, nil); err != nil {
		return err
	}
	if err := s.removeIdleDirs(p.none); err != nil {
		return err
	}
	for chunk := range chunks(p.write, chunkFiles) {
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
	return s.removeFiles(p.remove, p.forget)
}

// staged is a file written beside its target.
type staged struct {
	item item
	temp string // its path until then; empty: the same file was found in place
	base base
	seen bool // the triggers have seen the content
}

// inPlaceAs is a file that is at its path already, for an outcome.
func inPlaceAs(path string, b base) staged {
	return staged{item: item{path: path, want: want{version: b.version}}, base: b}
}

// place puts staged files where they belong.
func (s *session) place(files []staged) error {
	files, err := s.keepReplaced(files)
	if err != nil || len(files) == 0 {
		return err
	}
	n := line{Staged: stagedLines(files)}
	renames := slices.ContainsFunc(files, func(f staged) bool { return f.temp != "" })
	var o outcome
	if renames {
		fault.Point("mirror.staged")
		// From here on a crash finishes forward: recovery renames what is still beside its target.
		if err := s.j.append(n); err != nil {
			return errors.Join(err, s.discard(files))
		}
		n = line{}
		fault.Point("mirror.noted")
		for _, f := range files {
			if f.temp == "" {
				continue
			}
			if err := s.putInPlace(f); err != nil {
				o.Failed = append(o.Failed, f.item.path)
				if general := s.fail(f.item.path, err); general != nil {
					return general
				}
				_ = s.tree.discard(f.temp) // the next sweep will find it
			}
			fault.Point("mirror.renamed")
		}
		if err := s.tree.sync(); err != nil {
			return err
		}
		fault.Point("mirror.in-place")
	}
	return s.recordOutcome(n, o, files)
}

func stagedLines(files []staged) []stagedFile {
	lines := make([]stagedFile, 0, len(files))
	for _, f := range files {
		lines = append(lines, stage(f.item.path, f.temp, f.base))
	}
	return lines
}

// recordOutcome writes an outcome to the journal, after what is in n, and collects the changes for the triggers.
func (s *session) recordOutcome(n line, o outcome, files []staged) error {
	var changes []trigger.Change
	for _, f := range files {
		if !f.seen && !slices.Contains(o.Failed, f.item.path) {
			changes = append(changes, trigger.Change{
				Path: s.want.absolute(f.item.path), Write: f.item.want.version.WriteString(),
			})
		}
	}
	for _, g := range o.Gone {
		changes = append(changes, trigger.Change{Path: s.want.absolute(g.Path), Write: g.Write})
	}
	for _, c := range changes {
		for _, t := range s.m.o.Triggers.Covering(c.Path) {
			if !slices.Contains(o.Due, t) {
				o.Due = append(o.Due, t)
			}
		}
	}
	n.Done = &o
	if err := s.j.append(n); err != nil {
		return err
	}
	fault.Point("mirror.settled")
	for _, f := range files {
		delete(s.dirty, f.item.path)
	}
	for _, g := range o.Gone {
		delete(s.dirty, g.Path)
		delete(s.m.verified, g.Path)
	}
	s.changes = append(s.changes, changes...)
	return nil
}

// makeDirs makes the directories of items that are missing, and returns the items that can be written.
func (s *session) makeDirs(items []item) ([]item, error) {
	paths := make([]string, len(items))
	for n, i := range items {
		paths[n] = i.path
	}
	unmade, err := s.makeDirsOf(paths)
	if err != nil {
		return nil, err
	}
	return s.filterItems(items, func(i item) error {
		err := s.blocked(i, nil)
		if why := unmade[parent(i.path)]; err != nil && why != nil {
			return why
		}
		return err
	})
}

// makeDirsOf makes the directories above paths that are missing. Unmade says why some cannot be made.
func (s *session) makeDirsOf(paths []string) (unmade map[string]error, err error) {
	missing, unmade := set{}, map[string]error{}
	for _, path := range paths {
		for d := parent(path); d != "."; d = parent(d) {
			if _, err := s.tree.open(d); !errors.Is(err, fs.ErrNotExist) {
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
	if err := s.j.append(line{Made: dirs}); err != nil {
		return nil, err
	}
	fault.Point("mirror.directories-noted")
	for _, d := range dirs {
		err := s.tree.makeDir(d)
		if err != nil && unmade[parent(d)] != nil {
			err = unmade[parent(d)]
		}
		if err != nil {
			unmade[d] = err
		}
	}
	return unmade, nil
}

// blocked returns why no file can be put at the item's path, though the files in leaving go. fs.ErrNotExist: its directory is not there.
func (s *session) blocked(i item, leaving set) error {
	d, err := s.tree.open(parent(i.path))
	if errors.Is(err, errFileInWay) && leaving.above(i.path) {
		return nil
	}
	if err != nil {
		return err
	}
	info, err := d.Lstat(name(i.path))
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return nil
	}
	if err != nil {
		return err
	}
	if s.tree.walk(i.path, func(path string) error {
		if leaving[path] {
			return nil
		}
		return errDirInWay
	}) != nil {
		return errDirInWay
	}
	return nil
}

// filterItems returns the items for which check finds nothing. The others fail.
func (s *session) filterItems(items []item, check func(item) error) (able []item, err error) {
	for _, i := range items {
		if err := check(i); err == nil {
			able = append(able, i)
		} else if general := s.fail(i.path, err); general != nil {
			return nil, general
		}
	}
	return able, nil
}

// stageAll stages items in pieces, the newest first: the source soon forgets the versions of a path that changes all the time.
func (s *session) stageAll(ctx context.Context, items []item) (files []staged, err error) {
	items = slices.SortedStableFunc(slices.Values(items), func(a, b item) int { return b.want.version.Compare(a.want.version) })
	for chunk := range chunks(items, chunkFiles) {
		more, err := s.stageFiles(ctx, chunk)
		if err != nil {
			return nil, err
		}
		files = append(more, files...) // they appear in the order of their versions
	}
	return files, nil
}

// fetch calls fn for items with what the source has of their versions, and returns those that it does not have any more.
func (s *session) fetch(ctx context.Context, items []item, fn func(i item, f File, r io.Reader) error) (gone map[string]item, err error) {
	gone = make(map[string]item, len(items))
	versions := make(map[string]record.Version, len(items))
	for _, i := range items {
		abs := s.want.absolute(i.path)
		gone[abs], versions[abs] = i, i.want.version
	}
	err = s.m.src.Fetch(ctx, versions, func(f File, r io.Reader) error {
		i, asked := gone[f.Path]
		if !asked || f.Version != i.want.version && !f.Version.IsZero() { // it has none if the value is damaged
			return nil
		}
		delete(gone, f.Path)
		return fn(i, f, r)
	})
	if err != nil {
		return nil, fmt.Errorf("fetch files: %w", err)
	}
	return gone, nil
}

// stageFiles fetches the items' contents and writes them beside their targets, durably. What the source does not have any more is
// left out, together with all others of the same write. After an error nothing is left beside the targets.
func (s *session) stageFiles(ctx context.Context, items []item) ([]staged, error) {
	var files []staged
	pool := newSyncPool()
	gone, err := s.fetch(ctx, items, func(i item, f File, r io.Reader) error {
		got, err := s.stageFile(i, r, pool)
		if err != nil {
			return s.fail(i.path, err)
		}
		got.seen = f.Repeats && got.temp == ""
		files = append(files, got)
		return nil
	})
	_ = pool.Wait() // the errors are those of files
	files, syncErr := s.dropUnsynced(files, pool.failed)
	err = errors.Join(err, syncErr)
	if err != nil {
		return nil, errors.Join(err, s.discard(files))
	}
	return s.dropIncompleteWrites(files, gone)
}

// dropUnsynced returns the files that could be synced to disk.
func (s *session) dropUnsynced(files []staged, failed map[string]error) (whole []staged, err error) {
	for _, f := range files {
		why := failed[f.item.path]
		if why == nil || f.temp == "" {
			whole = append(whole, f)
			continue
		}
		_ = s.top.discard(f.temp) // the sweep will find it
		err = errors.Join(err, s.fail(f.item.path, why))
	}
	return whole, err
}

// dropIncompleteWrites discards the files of writes of which something is gone: they wait for the watch, which is about to say so.
func (s *session) dropIncompleteWrites(files []staged, gone map[string]item) ([]staged, error) {
	incomplete := map[record.ID]bool{}
	for _, i := range gone {
		incomplete[i.want.version.Write] = true
	}
	s.outdated += len(incomplete)
	var stay, out []staged
	for _, f := range files {
		if incomplete[f.item.want.version.Write] {
			out = append(out, f)
		} else {
			stay = append(stay, f)
		}
	}
	if err := s.discard(out); err != nil {
		return nil, errors.Join(err, s.discard(stay))
	}
	// Fetch returns them in any order; they appear in that of their versions.
	slices.SortFunc(stay, func(a, b staged) int { return byVersion(a.item, b.item) })
	return stay, nil
}

// stageFile writes one file beside its target, unless the target is the same already.
func (s *session) stageFile(i item, r io.Reader, pool *syncPool) (staged, error) {
	at := i.path
	if s.m.whole() {
		at = nextDir + "/" + i.path
		if err := s.top.makeDirs(parent(at)); err != nil {
			return staged{}, err
		}
	}
	temp := join(parent(at), tempName())
	f, b, err := s.top.stage(temp, i.want, r)
	if err != nil {
		return staged{}, err
	}
	err = s.inherit(i, f)
	if err == nil && s.m.whole() { // a program that searches all directories finds no part of a file under its name
		err = s.top.move(temp, at)
	}
	if err != nil {
		return staged{}, errors.Join(err, f.Close(), s.top.discard(temp))
	}
	if s.m.whole() {
		temp = at
	}
	b.version = i.want.version
	if s.m.sink != nil {
		b.mode = i.want.mode
	}
	if s.inPlace(i, b) {
		_ = f.Close() // it is removed
		s.setModTime(i)
		return staged{item: i, base: b}, s.top.discard(temp)
	}
	pool.sync(i.path, f)
	return staged{item: i, temp: temp, base: b}, nil
}

// inherit gives a staged file the extended attributes of the one that it replaces, and records those that are lost. In a mirror of
// one file it also gives the owner and group, where the mirror has none.
func (s *session) inherit(i item, staged file) error {
	delete(s.lostAttributes, i.path)
	if info, err := s.tree.lstat(i.path); err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // there is none
	}
	if s.m.o.File != "" {
		if err := s.tree.keepOwner(i.path, staged, i.want.mode); err != nil {
			return err
		}
	}
	old, err := s.tree.openFile(i.path)
	if err != nil {
		return nil //nolint:nilerr // it is gone meanwhile, or not ours to read
	}
	defer old.Close() //nolint:errcheck // read only
	if lost := keepAttributes(old, staged, i.want.mode); len(lost) > 0 {
		s.lostAttributes[i.path] = strings.Join(lost, ", ")
	}
	return nil
}

// setModTime gives a file that was found in place the time of its version, as it has on other hosts. In a mirror that publishes, the
// time is that of an edit.
func (s *session) setModTime(i item) {
	at := i.want.version.HLC.Time()
	if s.m.sink != nil || i.want.version.HLC == 0 || i.have.wrote.Equal(at) {
		return
	}
	if d, err := s.tree.open(parent(i.path)); err == nil {
		_ = d.Touch(name(i.path), at) // the file of another user keeps its time
	}
}

// inPlace reports whether the file on disk is what was just staged.
func (s *session) inPlace(i item, b base) bool {
	if err := s.observe(&i); err != nil || i.have.kind != regular || i.have.size != b.size || !i.have.attrs {
		return false
	}
	if i.based && i.have.same {
		return i.base.hash == b.hash
	}
	i.base, i.based = b, true
	err := s.observe(&i)
	return err == nil && i.have.kind == regular && i.have.same && i.have.attrs
}

// discard removes staged files that will not be used.
func (s *session) discard(files []staged) error {
	var err error
	for _, f := range files {
		err = errors.Join(err, s.top.discard(f.temp))
	}
	return err
}

// syncPool syncs and closes files, several at a time: the file system commits them together.
type syncPool struct {
	errgroup.Group

	mu     sync.Mutex
	failed map[string]error // by path
}

func newSyncPool() *syncPool {
	p := &syncPool{failed: map[string]error{}}
	p.SetLimit(8)
	return p
}

func (p *syncPool) sync(path string, f file) {
	p.Go(func() error {
		if err := errors.Join(f.Sync(), f.Close()); err != nil {
			p.mu.Lock()
			defer p.mu.Unlock()
			p.failed[path] = err
		}
		return nil
	})
}
