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

// copyKeeper is a Composer that knows which values its texts and its own files have. Package template describes the method.
type copyKeeper interface {
	Copies(texts []GoodText, wanted func(path string) bool) erasure.Copies
}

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

// Copies returns what the mirror has of the wanted paths of its source, for the agent. It changes nothing, and works whether or not
// the mirror runs. It blocks on the disk.
func (m *Mirror) Copies(wanted func(path string) bool) (erasure.Copies, error) {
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
	s := &copySearch{o: &m.o, j: j, inStep: len(staged) > 0, dirs: layout.NewSet(".")}
	s.concerns = func(rel string) bool { return wanted(m.o.absolute(rel)) }
	s.isUnmanaged = func(rel string) bool {
		return m.filter.Takes(rel) && m.withUnmanaged(j, rel, Progress{}).Unmanaged && m.hasFile(j, rel) // it may have been removed just now
	}
	text, renders := m.src.(copyKeeper)
	if renders {
		s.concerns = func(rel string) bool { return rel == m.o.File }
	}
	files := s.versions(staged)
	if renders {
		var texts []GoodText
		for _, f := range files {
			texts = append(texts, GoodText(f.Good))
		}
		s.found = text.Copies(texts, wanted)
	} else {
		s.addUses(files)
	}
	s.now = j.Summary()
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
	isUnmanaged func(rel string) bool // see unmanaged.go
	inStep      bool                  // temporary files are those of staging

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

// inRoot searches the directories that the mirror uses.
func (s *copySearch) inRoot(disk fsys.OS) error {
	root, err := disk.OpenDir(s.o.Dir)
	if err != nil {
		return unlessGone(err)
	}
	top := tree.Of(root)
	defer top.Close()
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
			case layout.IsGeneration(rel):
				s.addLeftoverIf(rel != s.now.Generation && s.hasOtherVersion(root, rel), path)
			case e.Type().IsRegular() && !s.hasBase(rel) && s.concerns(rel) && s.isUnmanaged(rel):
				s.found.SetAside = append(s.found.SetAside, path)
			}
		}
	}
	return nil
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
