package mirror

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// A mirror replaces files that it did not write if they differ from what is wanted, and keeps the old ones for a month. They
// lie beside its journal, where no service looks for configuration and nobody else may read, in one directory for each start
// of the mirror.
const (
	replacedFor    = 30 * 24 * time.Hour
	replacedMiddle = ".replaced-"
	replacedStamp  = "20060102T150405Z"
)

// replacedStart is the beginning of the names of these directories.
func (m *Mirror) replacedStart() string {
	return strings.TrimSuffix(filepath.Base(m.journalPath), ".journal") + replacedMiddle
}

// keepReplaced keeps the files of others that are about to be replaced. It returns the staged files that may replace them.
func (s *session) keepReplaced(files []staged) (rest []staged, err error) {
	kept := newTree(nil, -1, -1, nil)
	defer kept.close()
	some := false
	for _, f := range files {
		replaces, err := s.keepForeign(f, kept)
		some = some || replaces
		if err == nil {
			rest = append(rest, f)
			continue
		}
		if general := s.fail(f.item.path, fmt.Errorf("the file that is there cannot be kept, move it away: %w", err)); general != nil {
			return nil, errors.Join(general, s.discard(files))
		}
		s.m.o.Log.Warn("a file of others is not replaced", "dir", s.m.o.Dir, "path", f.item.path, "error", err)
		if err := s.discard([]staged{f}); err != nil {
			return nil, err
		}
	}
	if !some {
		return rest, nil
	}
	if err := kept.sync(); err != nil {
		return nil, errors.Join(fmt.Errorf("keep replaced files: %w", err), s.discard(rest))
	}
	s.m.o.Log.Warn("files that the mirror did not write were replaced, the old ones are kept", "dir", s.m.o.Dir, "kept_in", s.replaced,
		"until", time.Now().Add(replacedFor).UTC().Format(time.DateOnly))
	s.m.setStatus(func(st *Status) { st.Replaced = s.replaced })
	return rest, nil
}

// keepForeign keeps the file that a staged one replaces, if that is a file of others with another content. It reports whether it did.
func (s *session) keepForeign(f staged, kept *tree) (bool, error) {
	if f.temp == "" || f.item.based && !f.item.base.found() {
		return false, nil
	}
	from := s.tree
	if s.m.swaps() && f.item.have.kind == absent { // a link will take the place of what is in the root
		from = s.top
	}
	i := item{path: f.item.path, base: f.base, based: true}
	err := from.observe(&i)
	target := ""
	if err == nil && i.have.kind == other {
		target = from.linkTarget(i.path)
	}
	if err != nil || i.have.kind != regular && target == "" || i.have.same {
		return false, nil //nolint:nilerr // what cannot be looked at cannot be replaced either
	}
	if kept.root == nil {
		if s.replaced == "" {
			s.replaced = filepath.Join(filepath.Dir(s.m.journalPath), s.m.replacedStart()+time.Now().UTC().Format(replacedStamp))
		}
		kept.root, err = s.m.makeBeside(filepath.Base(s.replaced))
		if err != nil {
			return false, err
		}
	}
	if err := from.save(i.path, kept, i.path); err != nil && !errors.Is(err, fs.ErrExist) {
		return false, err
	}
	return true, nil
}

// linkTarget returns where a symbolic link of somebody else leads; empty: there is none.
func (t *tree) linkTarget(path string) string {
	d, err := t.open(parent(path))
	if err != nil {
		return ""
	}
	target, err := d.Readlink(name(path))
	if err != nil || strings.HasPrefix(target, liveLink+"/") {
		return ""
	}
	return target
}

// save gives a file or link a second place, in another tree.
func (t *tree) save(path string, to *tree, as string) error {
	if err := to.makeDirs(parent(as)); err != nil {
		return err
	}
	d, err := to.open(parent(as))
	if err != nil {
		return err
	}
	to.touched[parent(as)] = true
	return t.saveTo(path, d, name(as))
}

// saveTo makes a hard link, which has mode, owner and attributes and needs no copy, or else a copy.
func (t *tree) saveTo(path string, to folder, as string) error {
	d, err := t.open(parent(path))
	if err != nil {
		return err
	}
	err = d.Link(name(path), to, as)
	if !errors.Is(err, syscall.EXDEV) && !errors.Is(err, syscall.EPERM) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if target, err := d.Readlink(name(path)); err == nil {
		return to.Symlink(target, as)
	}
	return t.copyTo(path, to, as, true)
}

// copyTo copies a file with its mode, owner, time and attributes. If we may not set the owner, only we can read the copy.
func (t *tree) copyTo(path string, to folder, as string, durable bool) error {
	i := item{path: path}
	if err := t.observe(&i); err != nil {
		return err
	}
	from, err := t.openUnchanged(path, i.have.fingerprint)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // read only
	info, err := from.Stat()
	if err != nil {
		return err
	}
	f, err := to.Open(as, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	if st, ok := info.Sys().(*syscall.Stat_t); err == nil && ok && f.Chown(int(st.Uid), int(st.Gid)) == nil {
		err = f.Chmod(info.Mode().Perm())
		keepAttributes(from.file, f, info.Mode())
	}
	if durable {
		err = errors.Join(err, f.Sync())
	}
	err = errors.Join(err, to.Touch(as, info.ModTime()), f.Close())
	if err != nil {
		return errors.Join(err, to.Remove(as))
	}
	return nil
}

// findReplaced sets Status.Replaced to the newest directory of replaced files, after those are removed whose time is over.
func (m *Mirror) findReplaced() {
	state := filepath.Dir(m.journalPath)
	if err := dropReplaced(m.disk, state); err != nil {
		m.o.Log.Warn("replaced files that were kept for a month cannot be removed", "dir", m.o.Dir, "error", err)
	}
	newest := ""
	_ = m.besideJournal(func(d folder) error { // the journal is there: an error will be met again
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
func DropReplaced(stateDir string) error { return dropReplaced(osDisk{}, stateDir) }

func dropReplaced(d disk, stateDir string) error {
	state, err := d.Folder(stateDir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil // there never was a mirror
	}
	if err != nil {
		return err
	}
	defer state.Close() //nolint:errcheck // opened for reading
	return expire(state, replacedFor, func(e fs.DirEntry) time.Time {
		if strings.Contains(e.Name(), generationStart) || strings.HasSuffix(e.Name(), prevDir) { // left by a mirror that stopped
			return modified(e)
		}
		_, stamp, _ := strings.Cut(e.Name(), replacedMiddle)
		return stampOf(stamp)
	})
}

// expire removes the entries of a directory that are older than so much. Since returns the time of one; zero: it stays.
func expire(dir folder, after time.Duration, since func(fs.DirEntry) time.Time) error {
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

// A generation that is not live any more lies beside the journal, so that no command finds old files below the mirror's
// directory. Programs that have it open go on reading there. It can only move within one mount: otherwise it stays where it is
// if a rollback may need it, or if no command runs.

// stateName returns the name beside the journal of one of the mirror's own directories.
func (m *Mirror) stateName(dir string) string {
	return strings.TrimSuffix(filepath.Base(m.journalPath), ".journal") + dir
}

// besideJournal calls fn with the directory of the journal.
func (m *Mirror) besideJournal(fn func(folder) error) error {
	state, err := m.disk.Folder(filepath.Dir(m.journalPath))
	if err != nil {
		return err
	}
	return errors.Join(fn(state), state.Close())
}

// makeBeside makes a directory beside the journal, if it is missing, and opens it.
func (m *Mirror) makeBeside(entry string) (dir folder, err error) {
	err = m.besideJournal(func(state folder) error {
		if err := state.Mkdir(entry, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
		dir, err = state.Folder(entry)
		return errors.Join(err, state.Sync())
	})
	return dir, err
}

// retire takes a generation away that is not live any more. Its modification time says since when, also for the next start.
func (s *generations) retire(dir string) {
	if dir == "" {
		return
	}
	d, err := openDir(s.root.r, dir)
	if err == nil {
		err = errors.Join(d.Touch(".", time.Now()), d.Close())
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		s.m.o.Log.Warn("the time of a replaced generation cannot be set", "dir", s.m.o.Dir, "generation", dir, "error", err)
	}
	if err := s.unshare(dir); err != nil {
		s.m.o.Log.Warn("files of a replaced generation are still shared with the live one", "dir", s.m.o.Dir, "generation", dir, "error", err)
	}
	moved := s.m.besideJournal(func(state folder) error { return s.root.r.Rename(dir, state, s.m.stateName(dir)) })
	if moved != nil && !s.m.o.Triggers.Empty() && len(s.m.o.Trial) == 0 { // it goes before the commands run
		if err := s.top.clearDir(dir); err != nil {
			s.m.o.Log.Warn("an old generation cannot be removed", "dir", s.m.o.Dir, "generation", dir, "error", err)
		}
	}
}

// unshare ends the hard links between small files of an old generation and those that are live: cron runs no job of a file that
// has two names.
func (s *generations) unshare(dir string) (err error) {
	const small = 64 << 10
	durable := len(s.m.o.Trial) > 0 // it may go live again
	defer s.top.closeDirs()
	walked := s.top.walk(dir, func(path string) error {
		info, failed := s.top.lstat(path)
		if failed != nil || !info.Mode().IsRegular() || info.Size() > small || info.Sys().(*syscall.Stat_t).Nlink < 2 {
			return nil //nolint:nilerr // it is gone, or stays as it is
		}
		temp := tempName() // in the root: somebody may be listing the generation
		failed = s.top.copyTo(path, s.root.r, temp, durable)
		if failed == nil {
			failed = s.top.move(temp, path)
		}
		err = errors.Join(err, failed)
		return nil
	})
	if errors.Is(walked, fs.ErrNotExist) {
		walked = nil
	}
	return errors.Join(err, walked)
}

// restoreGeneration moves a generation to its place again, unless it is there.
func (s *generations) restoreGeneration(dir string) error {
	err := s.m.besideJournal(func(state folder) error { return state.Rename(s.m.stateName(dir), s.root.r, dir) })
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return errors.Join(err, s.root.r.Sync())
}

// retireOthers takes away what a crash left in the root.
func (s *generations) retireOthers() error {
	entries, err := s.root.r.Entries()
	if err != nil {
		return fmt.Errorf("look for old generations: %w", err)
	}
	for _, e := range entries {
		if isGeneration(e.Name()) && e.Name() != s.j.now().shown {
			s.retire(e.Name())
		}
	}
	return nil
}

// dropRetired removes generations after their grace. A mirror that does not swap any more has them for a while.
func (s *generations) dropRetired() {
	if !s.m.swaps() && !s.full {
		return
	}
	drop := func(from folder, before string) error {
		return expire(from, s.m.grace, func(e fs.DirEntry) (at time.Time) {
			if dir, own := strings.CutPrefix(e.Name(), before); own && isGeneration(dir) && dir != s.j.now().shown {
				at = modified(e)
			}
			return at
		})
	}
	err := errors.Join(drop(s.root.r, ""), s.m.besideJournal(func(state folder) error { return drop(state, s.m.stateName("")) }))
	if err != nil {
		s.m.o.Log.Warn("an old generation cannot be removed", "dir", s.m.o.Dir, "error", err)
	}
}

func isGeneration(entry string) bool { return isRandomName(entry, generationStart) }
