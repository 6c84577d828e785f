package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"syncagent/crdtstore/fault"
)

// In ModeBoth somebody may edit a file after the plan was made and before it is carried out. So a file is not overwritten:
// it is renamed, compared with what the plan rests on, and put back if it differs.

// putInPlace renames a staged file to its path.
func (s *session) putInPlace(f staged) error {
	var err error
	if f.item.have.kind == directory {
		err = s.tree.removeEmptyDirs(f.item.path)
	}
	switch {
	case err != nil:
		return err
	case s.m.o.Mode != ModeBoth:
		return s.tree.move(f.temp, f.item.path)
	case f.item.have.kind == directory:
		err = errSwapped // what is there now was not seen yet
	default:
		err = s.tree.replaceSeen(f.item, f.temp)
	}
	if errors.Is(err, errSwapped) {
		s.publisher.settling[f.item.path] = time.Now() // an edit: look again
	}
	return err
}

// removeFile removes a file that is not wanted any more.
func (s *session) removeFile(i item) error {
	if s.m.o.Mode != ModeBoth {
		return s.tree.remove(i.path)
	}
	err := s.tree.removeSeen(i)
	if errors.Is(err, errSwapped) {
		s.publisher.settling[i.path] = time.Now()
	}
	return err
}

// replaceSeen puts a staged file in place of what was seen at the item's path. Errors: errSwapped if something else is there
// by now; then both files are where they were.
func (t *tree) replaceSeen(i item, temp string) error {
	a, b, err := t.openParents(temp, i.path)
	if err != nil {
		return err
	}
	t.touched[parent(i.path)] = true
	if i.have.kind == absent {
		err = a.Link(name(temp), b, name(i.path))
		if errors.Is(err, fs.ErrExist) {
			return errSwapped
		}
		return errors.Join(err, a.Remove(name(temp)))
	}
	err = a.Exchange(name(temp), b, name(i.path))
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return a.Rename(name(temp), b, name(i.path))
	case errors.Is(err, fs.ErrNotExist):
		return errSwapped
	case err != nil:
		return err
	}
	if seen, err := i.seen(a, name(temp)); err != nil || !seen {
		return errors.Join(errSwapped, err, a.Exchange(name(temp), b, name(i.path)))
	}
	return a.Remove(name(temp))
}

// removeSeen removes what was seen at the item's path. Errors: errSwapped if something else is there by now, which stays;
// fs.ErrNotExist.
func (t *tree) removeSeen(i item) error {
	d, err := t.open(parent(i.path))
	if err != nil {
		return err
	}
	temp := removedName(i.path)
	if err := d.Rename(name(i.path), d, temp); err != nil {
		return err
	}
	t.touched[parent(i.path)] = true
	seen, err := i.seen(d, temp)
	if err == nil && seen {
		return d.Remove(temp)
	}
	err = errors.Join(errSwapped, err)
	if back := d.Link(temp, d, name(i.path)); back == nil || errors.Is(back, fs.ErrExist) {
		return errors.Join(err, d.Remove(temp)) // back, or edited once more meanwhile
	}
	return errors.Join(err, d.Rename(temp, d, name(i.path))) // a directory has no second name
}

// seen reports whether an entry is what was seen at the item's path. It ignores the change time, which the rename set.
func (i *item) seen(d folder, entry string) (bool, error) {
	info, err := d.Lstat(entry)
	if err != nil {
		return false, err
	}
	if i.have.kind != regular {
		return i.have.kind == other && !info.Mode().IsRegular() && !info.IsDir(), nil
	}
	if !info.Mode().IsRegular() {
		return false, nil
	}
	is, was := fingerprintOf(info), i.have.fingerprint
	return is.inode == was.inode && is.size == was.size && is.wrote == was.wrote, nil
}

// If the process is killed before it has looked at what was at a path, that may be an edit which nobody has seen. Recovery puts it back.

// restoreReplaced puts back what a staged file has replaced, unless it is the file that the mirror knew. It reports whether it did.
func (s *session) restoreReplaced(f stagedFile) (bool, error) {
	i := item{path: f.temp()}
	i.base, i.based = s.j.at(f.Path)
	if err := s.tree.observe(&i); err != nil || !i.based || i.have.kind != regular || i.have.same {
		return false, err
	}
	return true, s.tree.move(i.path, f.Path)
}

// restoreRemoved puts back the files that were taken away and not removed yet. The next pass decides about them again.
func (s *session) restoreRemoved() error {
	var paths []string
	s.j.eachFile(func(path string) { paths = append(paths, path) })
	for _, path := range paths {
		removed := join(parent(path), removedName(path))
		err := s.tree.link(removed, path) // a newer file stays; the sweep removes the other name
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			err = s.tree.move(removed, path) // a file of another user may not get a second name
		}
		if isGeneral(err) { // the next pass reports a directory that cannot be opened
			return err
		}
	}
	return s.tree.sync()
}

// removedName is the temporary name of a file that is about to be removed.
func removedName(path string) string {
	sum := sha256.Sum256([]byte(path))
	return tempPrefix + hex.EncodeToString(sum[:nameBytes]) + tempSuffix
}

// recover finishes what was staged when the process ended. Everything was written and synced, so the missing renames happen
// now, except in ModeBoth, where the first pass plans them again. That pass also finds what happened to the files since.
func (s *session) recover() error {
	defer s.closeDirs()
	if now := s.j.now().swap; now != nil {
		if err := s.generations.recoverSwap(now); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		return nil
	}
	if s.m.o.Mode == ModeBoth {
		if err := s.restoreRemoved(); err != nil {
			return fmt.Errorf("recover: %w", err)
		}
	}
	left := s.j.now().staged
	if len(left) == 0 {
		return nil
	}
	var o outcome
	var files []staged
	for _, f := range left {
		b, err := f.base()
		if err != nil {
			return fmt.Errorf("recover: %w", err)
		}
		if f.Temp != "" && s.m.o.Mode != ModeBoth { // there, somebody may have edited the file since
			err = s.tree.move(f.temp(), f.Path)
		}
		gone := errors.Is(err, fs.ErrNotExist) || s.m.o.Mode == ModeBoth
		if gone {
			gone, err = s.stagedIsMissing(f.Path, b)
		}
		if err == nil && !gone && f.Temp != "" && s.m.o.Mode == ModeBoth {
			gone, err = s.restoreReplaced(f)
		}
		switch {
		case gone:
		case err == nil: // renamed now, or before
			files = append(files, inPlaceAs(f.Path, b))
			continue
		case isGeneral(err):
			return fmt.Errorf("recover: %w", err)
		default:
			s.m.o.Log.Warn("a file could not be put in place after a crash", "dir", s.m.o.Dir, "path", f.Path, "error", err)
		}
		_ = s.tree.discard(f.temp()) // the sweep will find it
		o.Failed = append(o.Failed, f.Path)
	}
	if err := s.tree.sync(); err != nil {
		return fmt.Errorf("recover: %w", err)
	}
	fault.Point("mirror.recovered")
	return s.recordOutcome(line{}, o, files)
}

// stagedIsMissing reports whether a staged file is not at its path. If it is not beside it either, a power cut undid the rename.
func (s *session) stagedIsMissing(path string, b base) (bool, error) {
	i := item{path: path, base: b, based: true}
	err := s.tree.observe(&i)
	return !i.have.same, err
}
