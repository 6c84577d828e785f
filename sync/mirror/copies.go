package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"syncagent/internal/erasure"
	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// A host confirms an erasure only if no mirror has an erased version. A mirror removes what it does not need without being asked, so
// Copies only looks. It runs beside the mirror, and follows the way of a version so that it cannot miss one that moves on: first what is
// being staged, then the journal, then the root, then the state directory.

// fileVersion is a version of a file, by its relative path.
type fileVersion struct {
	path string
	journal.Good
}

// staging has the versions that the step under way has fetched or is fetching. The journal may lack them. It is safe for concurrent use.
type staging struct {
	mu    sync.Mutex
	files []fileVersion
}

func (s *staging) add(items []plan.Item) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, i := range items {
		s.files = append(s.files, fileVersion{i.Path, journal.Good{Version: i.Desired.Version, MadeOf: i.Desired.MadeOf}})
	}
}

func (s *staging) clear() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.files = nil
}

func (s *staging) all() []fileVersion {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.files)
}

// texts returns the states that a composed file has, is getting or may get back. They are not known before the journal is open.
func (m *Mirror) texts() (texts []GoodText, known bool) {
	j := m.opened()
	if j == nil {
		return nil, false
	}
	for _, f := range m.staging.all() {
		texts = append(texts, GoodText(f.Good))
	}
	j.EachVersion(m.o.canHoldBack(), func(_ string, v journal.Good) { texts = append(texts, GoodText(v)) })
	return texts, true
}

// Copies returns what the mirror has of the wanted paths of its source, for the agent. It changes nothing, and works whether or not
// the mirror runs. It blocks on the disk. Above reports whether a prefix may lie above a wanted path: the mirror may share its directory
// with a large tree of other programs, and searches only those parts of it.
func (m *Mirror) Copies(wanted, above func(path string) bool) (erasure.Copies, error) {
	disk := fsys.SharedOS(m.o.File) // reading m.disk would count as progress of a mirror that hangs
	staged := m.staging.all()
	j := m.opened()
	if j == nil {
		var err error
		j, err = journal.Peek(disk, m.journalPath)
		if err != nil {
			return erasure.Copies{}, err
		}
	}
	s := &copySearch{o: &m.o, j: j, walk: m.walkSelected, inStep: len(staged) > 0, dirs: layout.NewSet(".")}
	s.concerns = func(rel string) bool { return wanted(m.o.absolute(rel)) }
	s.leadsOn = func(dir string) bool { return m.o.File == "" && above(m.o.absolute(dir)) && !m.filter.SkipsDir(dir) }
	s.isUnmanaged = func(rel string) bool {
		return m.filter.Takes(rel) && m.withUnmanaged(j, rel, Progress{}).Unmanaged && m.hasFile(j, rel) // it may have been removed just now
	}
	if m.kind.renderer != nil {
		s.concerns = func(rel string) bool { return rel == m.o.File }
		var texts []GoodText
		for _, f := range s.versions(staged) {
			texts = append(texts, GoodText(f.Good))
		}
		s.found = m.kind.renderer.Copies(texts, wanted)
	} else {
		s.addUses(s.versions(staged))
	}
	s.now = j.Summary()
	for _, dir := range check.Copies(m.journalPath) {
		_, gone := disk.Lstat(dir)
		s.addLeftoverIf(gone == nil && !s.inStep, dir)
	}
	spare, stray := m.spare.Stray()
	s.addLeftoverIf(stray, spare)
	if err := errors.Join(s.inRoot(disk), s.inState(statedir.Of(disk, m.journalPath))); err != nil {
		return erasure.Copies{}, fmt.Errorf("look for copies of %s: %w", m.o.title(), err)
	}
	return s.found, nil
}

// copySearch is one call of Copies.
type copySearch struct {
	o           *Options
	j           *journal.Journal
	concerns    func(rel string) bool // the file may have a wanted value
	leadsOn     func(dir string) bool // such a file may lie below the directory
	isUnmanaged func(rel string) bool // see unmanaged.go
	inStep      bool                  // temporary files are those of staging

	walk func(in *tree.Tree, dir string, enters func(string) bool, visit func(string, fs.DirEntry)) // Mirror.walkSelected

	now   journal.Summary // after versions
	dirs  layout.Set      // that have files of the mirror
	found erasure.Copies
}

// versions returns those of the concerned files. Only a mirror that can hold a change back ever returns to its last good state.
func (s *copySearch) versions(staged []fileVersion) []fileVersion {
	files := slices.DeleteFunc(staged, func(f fileVersion) bool { return !s.concerns(f.path) })
	s.j.EachVersion(s.o.canHoldBack(), func(path string, v journal.Good) {
		s.dirs[layout.Parent(path)] = true
		if s.concerns(path) {
			files = append(files, fileVersion{path, v})
		}
	})
	for dir := range s.j.Dirs() {
		s.dirs[dir] = true
	}
	return files
}

func (s *copySearch) addUses(files []fileVersion) {
	for _, f := range files {
		if f.Version.IsZero() {
			s.found.Unknown = true
		} else {
			s.found.Uses = append(s.found.Uses, erasure.Use{Path: s.o.absolute(f.path), Version: f.Version})
		}
	}
}

// inRoot searches the directories that the mirror uses, and those of others that may have a concerned file.
func (s *copySearch) inRoot(disk fsys.OS) error {
	root, err := disk.OpenDir(s.o.Dir)
	if err != nil {
		return unlessGone(err)
	}
	top := tree.Of(root)
	defer top.Close()
	isForeign := func(dir string) bool { return !s.dirs[dir] && s.leadsOn(dir) }
	for dir := range s.dirs {
		entries, err := top.Entries(dir)
		if unlessGone(err) != nil && !tree.IsObstacle(err) { // with a swap, the names of directories are links
			return err
		}
		for _, e := range entries {
			name, rel := e.Name(), layout.Join(dir, e.Name())
			path := filepath.Join(s.o.Dir, dir, disk.NameOnDisk(name))
			switch {
			case layout.IsTemp(name), rel == layout.NextDir:
				s.addLeftoverIf(!s.inStep, path)
			case rel == layout.PrevDir:
				s.addLeftoverIf(len(s.now.Undo) == 0, path)
			case rel == s.now.Generation:
				s.inLiveGeneration(root)
			case layout.IsGeneration(rel):
				s.addLeftoverIf(s.hasOtherVersion(root, rel), path)
			case strings.HasPrefix(name, layout.OwnPrefix):
			case !e.IsDir():
				s.addIfUnmanaged(rel, e)
			case isForeign(rel):
				s.walk(top, rel, isForeign, s.addIfUnmanaged)
			}
		}
	}
	return nil
}

// inLiveGeneration searches for the files that others have written through the links of a swap.
func (s *copySearch) inLiveGeneration(root fsys.Dir) {
	dir, err := tree.OpenDir(root, s.now.Generation)
	if err != nil { // a swap has replaced it just now
		return
	}
	live := tree.Of(dir)
	defer live.Close()
	s.walk(live, ".", s.leadsOn, s.addIfUnmanaged)
}

// addIfUnmanaged adds a concerned file that the mirror has not written.
func (s *copySearch) addIfUnmanaged(rel string, e fs.DirEntry) {
	if e.Type().IsRegular() && s.concerns(rel) && !s.hasBase(rel) && s.isUnmanaged(rel) {
		s.found.SetAside = append(s.found.SetAside, filepath.Join(s.o.Dir, rel))
	}
}

func (s *copySearch) hasBase(rel string) bool {
	_, based := s.j.Base(rel)
	return based
}

// inState searches the state directory.
func (s *copySearch) inState(state statedir.State) error {
	return unlessGone(state.With(func(dir fsys.Dir) error {
		entries, err := dir.Entries()
		for _, e := range entries {
			name, path := e.Name(), state.Path(e.Name())
			end, own := strings.CutPrefix(name, state.Name(""))
			switch {
			case savepoint.IsName(name):
				s.addLeftoverIf(true, path)
			case name == savepoint.EditsDir, own && end == displaced.DirName:
				err = errors.Join(err, s.addSetAside(dir, path, true))
			case own && statedir.IsReplaced(end):
				err = errors.Join(err, s.addSetAside(dir, path, false))
			case own && end == layout.PrevDir:
				s.addLeftoverIf(len(s.now.Undo) == 0, path)
			case own && layout.IsGeneration(end):
				s.addLeftoverIf(s.hasOtherVersion(dir, name), path)
			}
		}
		return err
	}))
}

func (s *copySearch) addLeftoverIf(counts bool, path string) {
	if counts {
		s.found.Leftovers = append(s.found.Leftovers, path)
	}
}

// hasOtherVersion reports whether an old generation may have a concerned file that differs from the present one. A busy mirror always
// has old generations, so their mere presence must not count.
func (s *copySearch) hasOtherVersion(in fsys.Dir, generation string) bool {
	dir, err := tree.OpenDir(in, generation)
	if err != nil {
		return unlessGone(err) != nil
	}
	old := tree.Of(dir)
	defer old.Close()
	return old.Walk(".", func(rel string) error {
		if !s.concerns(rel) {
			return nil
		}
		i := plan.Item{Path: rel}
		i.Base, i.HasBase = s.j.Base(rel)
		if err := old.Observe(&i); err != nil || i.OnDisk.SameAsBase {
			return err
		}
		return tree.ErrChanged
	}) != nil
}

// addSetAside adds the concerned files in a directory of the state directory. With labelled, they are one level further down.
func (s *copySearch) addSetAside(state fsys.Dir, path string, labelled bool) error {
	dir, err := tree.OpenDir(state, filepath.Base(path))
	if err != nil {
		return unlessGone(err)
	}
	kept := tree.Of(dir)
	defer kept.Close()
	return unlessGone(kept.Walk(".", func(at string) error {
		rel := at
		if labelled {
			_, rel, _ = strings.Cut(at, "/")
		}
		if s.concerns(rel) && kept.LinkTarget(at) == "" {
			s.found.SetAside = append(s.found.SetAside, filepath.Join(path, at))
		}
		return nil
	}))
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}
