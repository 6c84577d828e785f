package mirror

import (
	"errors"
	"log/slog"
	"os"
	"path"
	"path/filepath"
	"slices"

	"syncagent/internal/filter"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
)

// Single is the mirror of one value. It has one of two forms, whose journals and markers have different names:
//
//   - It shares its directory; see Options.File and Options.Value.
//   - It has the whole directory, and includes one name. Mirrors that publish or swap need that, and earlier releases know only that.
//
// The form changes by renaming the journal. The next start finds its directory without a marker, and makes one; see continuation. The old
// marker goes only after that: without any, a mirror around the file would publish it.
type Single struct {
	StateDir string
	Path     string // of the value
	File     string // absolute and clean
}

// onlyFile returns the patterns that include one name.
func onlyFile(name string) []string { return []string{"/" + filter.Escape(name)} }

func (s Single) dir() string  { return filepath.Dir(s.File) }
func (s Single) name() string { return filepath.Base(s.File) }

// IsDirectory reports whether a mirror has run with Path as its prefix and File as its directory.
func (s Single) IsDirectory() bool {
	if marker := rootdir.MarkerAt(s.File, ""); marker.Prefix == s.Path && !marker.Released { // quicker than a large journal
		return true
	}
	j, err := journal.Peek(fsys.OS{}, statedir.JournalPath(s.StateDir, s.File))
	return err == nil && j.Summary().Header.Prefix == s.Path && j.Summary().Header.Dir == s.File
}

// MakeRoom prepares for a mirror that does not run yet. It gives up a directory that has waited in vain for values below Path: one in the
// place of the file goes if it is empty. With whole, it changes to the form that has the whole directory.
func (s Single) MakeRoom(whole bool) error {
	for _, dir := range []string{s.File, s.dir()} {
		if rootdir.MarkerAt(dir, "").Prefix != s.Path {
			continue
		}
		empty, err := New(nil, Options{Prefix: s.Path, Dir: dir, StateDir: s.StateDir, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			return err
		}
		if err := empty.withdraw(dir == s.File); err != nil {
			return err
		}
	}
	if whole && !s.HasDirectory() {
		return s.Unshare()
	}
	return nil
}

// Shares reports whether the mirror has run in the shared form, by its journal.
func (s Single) Shares() bool { return s.hasJournalOf(s.File) }

// HasDirectory reports whether the mirror exists in the other form. Its marker shows that if the journal is lost, or another process's.
func (s Single) HasDirectory() bool {
	marker := rootdir.MarkerAt(s.dir(), "")
	namesFile := filter.OnlyName(marker.Include) == s.name()
	if s.hasJournalOf(s.dir()) && (namesFile || len(marker.Include) == 0) {
		return true
	}
	return namesFile && !marker.Released && !s.Shares()
}

// hasJournalOf reports whether the journal of the file, or of its directory, is for this value and no others.
func (s Single) hasJournalOf(target string) bool {
	j, err := journal.Peek(fsys.OS{}, statedir.JournalPath(s.StateDir, target))
	if err != nil {
		return false // the mirror meets the error too, and changes nothing
	}
	head := j.Summary().Header
	hasOthers := slices.ContainsFunc(filesOf(j), func(file string) bool { return file != s.name() })
	return head.Prefix == path.Dir(s.Path) && head.Dir == s.dir() && !hasOthers
}

// Unshare prepares a mirror that does not run for having the whole directory. It does nothing unless the mirror Shares, or if the
// directory has a journal already or is part of another mirror. The new form halts there, and the old one must still work.
func (s Single) Unshare() error {
	other, err := journal.Peek(fsys.OS{}, statedir.JournalPath(s.StateDir, s.dir()))
	if err != nil || other.Summary().Header.ID != "" || !s.Shares() {
		return err
	}
	if rootdir.MarkedAbove(fsys.OS{}, s.File) != "" {
		return nil
	}
	if savepoint.Exists(s.StateDir) {
		shared := savepoint.Root{Dir: s.dir(), File: s.name()}
		if err := StateDir(s.StateDir).with(func(p *savepoint.Point) error { return p.Keep(shared, nil) }); err != nil {
			return err
		}
	}
	id, err := s.moveJournal(s.File, s.dir())
	if err != nil {
		return err
	}
	return rootdir.Release(s.dir(), s.name(), id)
}

// moveJournal gives the journal of one target to the other one, and returns the ID of its marker.
func (s Single) moveJournal(from, to string) (id string, err error) {
	from, to = statedir.JournalPath(s.StateDir, from), statedir.JournalPath(s.StateDir, to)
	j, err := journal.Open(fsys.OS{}, from, slog.New(slog.DiscardHandler)) // for its lock
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, j.Close()) }()
	id = j.Summary().Header.ID
	if _, missing := os.Lstat(s.File); missing != nil || j.FileCount() == 0 { // nothing would show that it is the same directory
		if err := j.StartOver(); err != nil {
			return "", err
		}
	}
	return id, statedir.Of(fsys.OS{}, from).With(func(dir fsys.Dir) error {
		return errors.Join(dir.Rename(filepath.Base(from), dir, filepath.Base(to)), dir.Sync())
	})
}

// leaveOtherForm removes the marker that the mirror of a value has released in its other form. A trial of settings may also have changed
// the prefix; its savepoint then has that marker.
func (s *session) leaveOtherForm() error {
	if name := filter.OnlyName(s.o.Include); name != "" && s.o.File == "" {
		shared := rootdir.MarkerAt(s.o.Dir, name)
		isOwn := shared.Prefix == s.o.Prefix || s.settings.hasKept(savepoint.Root{Dir: s.o.Dir, File: name})
		if shared.Released && shared.Value && isOwn {
			return rootdir.Remove(s.o.Dir, name, shared.ID)
		}
	}
	if !s.o.Value || !rootdir.MarkerAt(s.o.Dir, "").Released {
		return nil
	}
	return rootdir.Remove(s.o.Dir, "", s.dir.root.ID)
}
