package mirror

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/crdtstore/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// A mirror replaces files that it did not write if they differ from what is wanted, and keeps the old ones for a month. They
// are beside its journal, where no service looks for configuration and nobody else may read, in one directory for each pass,
// whose name has the time.
const (
	replacedFor    = 30 * 24 * time.Hour
	replacedMiddle = ".replaced-"
	replacedStamp  = "20060102T150405Z"
)

// replacedStart is the beginning of the names of these directories.
func (m *Mirror) replacedStart() string {
	return strings.TrimSuffix(filepath.Base(m.journalPath), ".journal") + replacedMiddle
}

// replacedFiles are the files of others that one pass has saved.
type replacedFiles struct {
	dir   string // name beside the journal; empty: none is made yet
	files []savedFile
}

type savedFile struct {
	path   string
	inRoot bool           // it was in the root, not in the live generation
	was    fs.FileInfo    // before it was saved
	by     record.Version // that is to replace it
}

// keepReplaced keeps the files of others that are about to be replaced. It returns the staged files that may replace them.
func (s *session) keepReplaced(files []staged) (rest []staged, err error) {
	kept := tree.New(nil, -1, -1, nil)
	defer kept.Close()
	for _, f := range files {
		err := s.keepForeign(f, kept)
		if err == nil {
			rest = append(rest, f)
			continue
		}
		if general := s.fail(f.item.Path, fmt.Errorf("the file that is there cannot be kept, move it away: %w", err)); general != nil {
			return nil, errors.Join(general, s.discard(files))
		}
		s.m.o.Log.Warn("a file of others is not replaced", "dir", s.m.o.Dir, "path", f.item.Path, "error", err)
		if err := s.discard([]staged{f}); err != nil {
			return nil, err
		}
	}
	if err := kept.Sync(); err != nil {
		return nil, errors.Join(fmt.Errorf("keep replaced files: %w", err), s.discard(rest))
	}
	return rest, nil
}

// keepForeign keeps the file that a staged one replaces, if that is a file of others with another content.
func (s *session) keepForeign(f staged, kept *tree.Tree) error {
	if f.temp == "" || f.item.HasBase && !f.item.Base.Adopted() {
		return nil
	}
	from := s.tree
	if s.m.swaps() && f.item.OnDisk.Kind == plan.Absent { // a link will take the place of what is in the root
		from = s.top
	}
	i := plan.Item{Path: f.item.Path, Base: f.base, HasBase: true}
	err := from.Observe(&i)
	target := ""
	if err == nil && i.OnDisk.Kind == plan.Other {
		target = from.LinkTarget(i.Path)
	}
	if err != nil || i.OnDisk.Kind != plan.Regular && target == "" || i.OnDisk.SameAsBase {
		return nil //nolint:nilerr // what cannot be looked at cannot be replaced either
	}
	was, err := from.Lstat(i.Path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // it was removed just now
	}
	if err == nil && kept.Root == nil {
		kept.Root, err = s.openReplaced()
	}
	if err == nil {
		err = from.Save(i.Path, kept, i.Path)
	}
	if err == nil {
		s.replaced.files = append(s.replaced.files, savedFile{i.Path, from == s.top, was, f.base.Version})
	}
	return err
}

// openReplaced opens the directory of this pass. If its time is taken, it gets the next free second.
func (s *session) openReplaced() (fsys.Dir, error) {
	for at := time.Now(); s.replaced.dir == ""; at = at.Add(time.Second) {
		name := s.m.replacedStart() + at.UTC().Format(replacedStamp)
		if _, err := s.m.disk.Lstat(filepath.Join(filepath.Dir(s.m.journalPath), name)); err != nil {
			s.replaced.dir = name
		}
	}
	return s.m.makeBeside(s.replaced.dir)
}

// concludeReplaced reports what a pass has kept. After a complete pass it first drops the copies of files that are still in place:
// a change that fails again and again must not fill the disk with them.
func (s *session) concludeReplaced(complete bool) {
	r := s.replaced
	s.replaced = replacedFiles{}
	if r.dir == "" {
		return
	}
	if complete && !slices.ContainsFunc(r.files, s.isReplaced) {
		if err := s.m.besideJournal(func(state fsys.Dir) error { return state.RemoveAll(r.dir) }); err != nil {
			s.m.o.Log.Warn("copies of files that were not replaced cannot be removed", "dir", s.m.o.Dir, "error", err)
		}
		return
	}
	keptIn := filepath.Join(filepath.Dir(s.m.journalPath), r.dir)
	s.m.o.Log.Warn("files that the mirror did not write were replaced, the old ones are kept", "dir", s.m.o.Dir, "kept_in", keptIn,
		"until", time.Now().Add(replacedFor).UTC().Format(time.DateOnly))
	s.m.setStatus(func(st *Status) { st.Replaced = keptIn })
}

// isReplaced reports whether the journal or the disk says that a saved file has left its path.
func (s *session) isReplaced(f savedFile) bool {
	if base, _ := s.j.Base(f.path); base.Version == f.by {
		return true
	}
	from := s.tree
	if f.inRoot {
		from = s.top
	}
	now, err := from.Lstat(f.path)
	if err != nil || now.Mode().Type() != f.was.Mode().Type() || now.Size() != f.was.Size() {
		return true
	}
	return now.Mode().IsRegular() && !now.ModTime().Equal(f.was.ModTime()) // a link that is put back has a new time
}

// findReplaced sets Status.Replaced to the newest directory of replaced files, after those are removed whose time is over.
func (m *Mirror) findReplaced() {
	state := filepath.Dir(m.journalPath)
	if err := dropReplaced(m.disk, state); err != nil {
		m.o.Log.Warn("replaced files that were kept for a month cannot be removed", "dir", m.o.Dir, "error", err)
	}
	newest := ""
	_ = m.besideJournal(func(d fsys.Dir) error { // the journal is there: an error will be met again
		entries, err := d.Entries()
		for _, e := range entries {
			if stamp, ok := strings.CutPrefix(e.Name(), m.replacedStart()); ok && !stampOf(stamp).IsZero() {
				newest = max(newest, e.Name())
			}
		}
		return err
	})
	m.setStatus(func(st *Status) {
		st.Replaced = ""
		if newest != "" {
			st.Replaced = filepath.Join(state, newest)
		}
	})
}

// DropReplaced removes what mirrors have kept for a month in a state directory, also those that are not configured any more.
func DropReplaced(stateDir string) error { return dropReplaced(fsys.OS{}, stateDir) }

func dropReplaced(d fsys.FS, stateDir string) error {
	state, err := fsys.OpenState(d, stateDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // there never was a mirror
	}
	if err != nil {
		return err
	}
	defer state.Close() //nolint:errcheck // opened for reading
	return expire(state, replacedFor, func(e fs.DirEntry) time.Time {
		if strings.Contains(e.Name(), layout.GenerationPrefix) || strings.HasSuffix(e.Name(), layout.PrevDir) { // left by a mirror that was killed
			return modified(e)
		}
		_, stamp, _ := strings.Cut(e.Name(), replacedMiddle)
		return stampOf(stamp)
	})
}

// atOnce is an age that every entry has, even one with a time in the future.
const atOnce = time.Duration(math.MinInt64)

// expire removes the entries of a directory that are older than so much. Since returns the time of one; zero: it stays.
func expire(dir fsys.Dir, after time.Duration, since func(fs.DirEntry) time.Time) error {
	entries, err := dir.Entries()
	for _, e := range entries {
		if at := since(e); !at.IsZero() && time.Since(at) > after {
			err = errors.Join(err, dir.RemoveAll(e.Name()))
		}
	}
	return err
}

func modified(e fs.DirEntry) (at time.Time) {
	if info, err := e.Info(); err == nil { // else it is gone
		at = info.ModTime()
	}
	return at
}

// stampOf returns the time in the name of a directory of replaced files; zero: it is none.
func stampOf(stamp string) time.Time {
	at, _ := time.Parse(replacedStamp, stamp) // zero after an error
	return at
}

// stateName returns the name beside the journal of one of the mirror's own directories.
func (m *Mirror) stateName(dir string) string {
	return strings.TrimSuffix(filepath.Base(m.journalPath), ".journal") + dir
}

// besideJournal calls fn with the directory of the journal.
func (m *Mirror) besideJournal(fn func(fsys.Dir) error) error {
	state, err := fsys.OpenState(m.disk, filepath.Dir(m.journalPath))
	if err != nil {
		return err
	}
	return errors.Join(fn(state), state.Close())
}

// makeBeside makes a directory beside the journal, if it is missing, and opens it.
func (m *Mirror) makeBeside(entry string) (dir fsys.Dir, err error) {
	err = m.besideJournal(func(state fsys.Dir) error {
		if err := state.Mkdir(entry, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		dir, err = state.OpenDir(entry)
		return errors.Join(err, state.Sync())
	})
	return dir, err
}
