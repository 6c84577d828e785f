// Package statedir has the entries of a state directory. Several mirrors may share one. The names of a mirror's entries begin alike:
//
//	NAME.journal             see package journal
//	NAME.edits               local edits that stay
//	NAME.emptied             until when a new file ends the hold of the last files
//	NAME.refill              the check judges the refill of the directory, or has refused it
//	NAME.only                the only file, if its removal is held
//	NAME.former              the journal of the directory's former prefix
//	NAME.loops               files that a command keeps changing
//	NAME.private             the files that the mirror has made private
//	NAME.keys                the file_mode when the mirror met its first recognised key
//	NAME.closed              the published directories that are closed, and the values that were narrowed for them
//	NAME.truncated           files that only the watch has seen open
//	NAME.writers             replaced files that a program still has open
//	NAME.unprobed            the probe has yet to succeed after a forced step
//	NAME.old-files           how the old files have done after the probe has refused a change
//	NAME.cleared             the grant of the restart lock under which the check has passed
//	NAME.refused             the change that the check has refused in place, if it may get another try
//	NAME.no-repairs          refused changes that do not repair live files which fail the check
//	NAME.journal.staged*     what a check needs, if /dev/shm cannot have it
//	NAME.released            the large values that the mirror does not wait for
//	NAME.replaced-TIME       files of others that one pass replaced; they are kept for a month
//	NAME.lost.replaced-TIME  the same for edits that have lost a conflict
//	NAME.edit.replaced-TIME  the same for edited or open files; only the newest few of a path stay
//	NAME.syncagent-data-ID   an old generation
//	NAME.syncagent-prev      the files before a change that may be rolled back
//	NAME.FLAG                see State.SetFlag
//
// Old files are kept here because no service looks for configuration in this place, and no other user may read it. The directory is
// opened anew for each call, with fsys.OpenState, and every call may block on the disk.
package statedir

import (
	"errors"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"syncagent/internal/sys/atomicfile"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

const (
	// ReplacedFor is how long replaced files are kept.
	ReplacedFor = 30 * 24 * time.Hour
	// AtOnce is an age that every entry has, even one with a time in the future.
	AtOnce = time.Duration(math.MinInt64)

	journalEnd     = ".journal"
	replacedMiddle = ".replaced-"
	losersMiddle   = ".lost" + replacedMiddle // so they expire like replaced files, also under an earlier release
	editsMiddle    = ".edit" + replacedMiddle
	replacedStamp  = "20060102T150405Z"
)

// JournalPath returns where the mirror of a directory, or of a file, has its journal. Mirrored is absolute and clean.
func JournalPath(stateDir, mirrored string) string {
	return atomicfile.StatePath(stateDir, mirrored, journalEnd)
}

// FileOf returns the name of the one file that a journal of a directory is for; empty: it is for the whole directory. A name
// that JournalPath has cut is found only among the candidates.
func FileOf(journalPath, dir string, candidates ...string) string {
	stateDir, name := filepath.Split(journalPath)
	for _, file := range append([]string{name[:max(strings.LastIndex(name, "-"), 0)]}, candidates...) {
		if journalPath == JournalPath(stateDir, filepath.Join(dir, file)) {
			return file
		}
	}
	return ""
}

// State is one mirror's part of a state directory.
type State struct {
	disk  fsys.FS
	dir   string
	start string // of its names
}

// Of returns the state that a journal belongs to.
func Of(disk fsys.FS, journalPath string) State {
	return State{disk, filepath.Dir(journalPath), strings.TrimSuffix(filepath.Base(journalPath), journalEnd)}
}

// Name returns the name in the state directory for one of the mirror's own directories, such as layout.PrevDir.
func (s State) Name(own string) string { return s.start + own }

// Path returns the path of an entry.
func (s State) Path(entry string) string { return filepath.Join(s.dir, entry) }

// With calls fn with the state directory.
func (s State) With(fn func(fsys.Dir) error) error {
	dir, err := fsys.OpenState(s.disk, s.dir)
	if err != nil {
		return err
	}
	return errors.Join(fn(dir), dir.Close())
}

// Make makes a private directory, if it is missing, and opens it.
func (s State) Make(entry string) (made fsys.Dir, err error) {
	err = s.With(func(dir fsys.Dir) error {
		if err := dir.Mkdir(entry, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		made, err = dir.OpenDir(entry)
		return errors.Join(err, dir.Sync())
	})
	return made, err
}

// ErrExposes is the error of TakeGeneration if users could read the files in the state directory who cannot in the root.
var ErrExposes = errors.New("the state directory is open to more users than the mirror's directory")

// TakeGeneration moves a generation here from the root, which is at rootPath. It keeps its mode, so that programs can go on reading
// it: only the directories above protect it.
func (s State) TakeGeneration(root fsys.Dir, rootPath, generation string) error {
	if s.allPass(s.dir, 0o011) && !s.allPass(rootPath, 0o001) {
		return ErrExposes
	}
	return s.With(func(dir fsys.Dir) error { return root.Rename(generation, dir, s.Name(generation)) })
}

// allPass reports whether a directory and all above it have one of these permission bits.
func (s State) allPass(dir string, bits fs.FileMode) bool {
	for dir = fsys.Resolve(dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := s.disk.Lstat(dir); err != nil || info.Mode()&bits == 0 {
			return false
		}
	}
	return true
}

// NewReplaced returns a name for a new directory of replaced files.
func (s State) NewReplaced() string { return s.newStamped(replacedMiddle) }

// NewLosers returns a name for a new directory of edits that have lost a conflict.
func (s State) NewLosers() string { return s.newStamped(losersMiddle) }

// NewEdits returns a name for a new directory of edited files, which sorts after all of Edits.
func (s State) NewEdits() string {
	at := time.Now()
	for _, name := range s.Edits() {
		if next := stampOf(strings.TrimPrefix(name, s.Name(editsMiddle))).Add(time.Second); next.After(at) {
			at = next
		}
	}
	return s.Name(editsMiddle) + at.UTC().Format(replacedStamp)
}

// Edits returns the names of the directories of edited files, the oldest first.
func (s State) Edits() (names []string) {
	_ = s.With(func(dir fsys.Dir) error { // the journal meets the same error
		entries, err := dir.Entries()
		for _, e := range entries {
			if strings.HasPrefix(e.Name(), s.Name(editsMiddle)) {
				names = append(names, e.Name())
			}
		}
		return err
	})
	slices.Sort(names)
	return names
}

// newStamped returns a name that ends in the time. If the present second is taken, it has the next free one.
func (s State) newStamped(middle string) string {
	for at := time.Now(); ; at = at.Add(time.Second) {
		name := s.Name(middle) + at.UTC().Format(replacedStamp)
		if _, err := s.disk.Lstat(s.Path(name)); err != nil {
			return name
		}
	}
}

// HasLosers reports whether an entry is a directory of edits that have lost a conflict, of any mirror.
func HasLosers(entry string) bool {
	_, stamp, _ := strings.Cut(entry, losersMiddle)
	return !stampOf(stamp).IsZero()
}

// IsReplaced reports whether the end of a name is that of a directory of replaced files, of any kind.
func IsReplaced(end string) bool {
	return strings.HasPrefix(end, replacedMiddle) || strings.HasPrefix(end, losersMiddle) || strings.HasPrefix(end, editsMiddle)
}

// NewestReplaced returns the path of the newest directory of replaced or edited files; "" if there is none, or that cannot be found out.
func (s State) NewestReplaced() (path string) {
	_ = s.With(func(dir fsys.Dir) error { // the journal meets the same error
		entries, err := dir.Entries()
		var newest time.Time
		for _, e := range entries {
			end, own := strings.CutPrefix(e.Name(), s.start)
			stamp := strings.TrimPrefix(strings.TrimPrefix(end, editsMiddle), replacedMiddle)
			if own && stampOf(stamp).After(newest) {
				newest = stampOf(stamp)
				path = s.Path(e.Name())
			}
		}
		return err
	})
	return path
}

// DropGenerations removes the generations that were replaced more than grace ago and are not needed. It looks in the state directory
// and in the mirror's root, if that is not nil. Found says that there was a generation, whether or not it stays.
func (s State) DropGenerations(root fsys.Dir, grace time.Duration, needed layout.Set) (found bool, err error) {
	drop := func(from fsys.Dir, start string) error {
		return expire(from, grace, func(e fs.DirEntry) (at time.Time) {
			dir, own := strings.CutPrefix(e.Name(), start)
			if !own || !layout.IsGeneration(dir) {
				return at
			}
			found = true
			if !needed[dir] {
				at = modified(e)
			}
			return at
		})
	}
	err = s.With(func(dir fsys.Dir) error { return drop(dir, s.start) })
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if root != nil {
		err = errors.Join(err, drop(root, ""))
	}
	return found, err
}

// DropLeftovers removes the old generations, the backup and the staged files of a mirror that has stopped for good, here and in its root.
func (s State) DropLeftovers(rootPath string) error {
	err := s.With(func(d fsys.Dir) error { return d.RemoveAll(s.Name(layout.PrevDir)) })
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	_, undropped := s.DropGenerations(nil, AtOnce, nil)
	err = errors.Join(err, undropped)
	root, gone := s.disk.OpenDir(rootPath)
	if gone != nil { // or it is a single file, or behind a link of another user
		return err
	}
	defer root.Close()                    //nolint:errcheck // opened for reading
	if fsys.Locked(root, layout.Marker) { // another mirror has it, or none
		return err
	}
	if live, unknown := root.Readlink(layout.LiveLink); unknown == nil {
		_, undropped = s.DropGenerations(root, AtOnce, layout.NewSet(live))
		err = errors.Join(err, undropped)
	}
	return errors.Join(err, root.RemoveAll(layout.NextDir))
}

// DropExpired removes what any mirror has kept in a state directory for longer than ReplacedFor, also the old generations and the
// backup of one that was killed. These stay if needs says so for its journal.
func DropExpired(disk fsys.FS, stateDir string, needs func(journalPath string) bool) error {
	err := State{disk: disk, dir: stateDir}.With(func(dir fsys.Dir) error {
		return expire(dir, ReplacedFor, func(e fs.DirEntry) time.Time {
			owner, isBackup := ownerOfBackup(e.Name())
			if isBackup && time.Since(modified(e)) > ReplacedFor && !needs(filepath.Join(stateDir, owner+journalEnd)) {
				return modified(e)
			}
			_, stamp, _ := strings.Cut(e.Name(), replacedMiddle)
			return stampOf(stamp)
		})
	})
	if errors.Is(err, fs.ErrNotExist) {
		return nil // there never was a mirror
	}
	return err
}

// ownerOfBackup returns how the names of a mirror's entries begin; false unless the entry is a backup or an old generation.
func ownerOfBackup(entry string) (start string, ok bool) {
	if start, _, ok := strings.Cut(entry, layout.GenerationPrefix); ok {
		return start, true
	}
	return strings.CutSuffix(entry, layout.PrevDir)
}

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
