package mirror

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io/fs"
	"time"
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

// removedName is the temporary name of a file that is about to be removed.
func removedName(path string) string {
	sum := sha256.Sum256([]byte(path))
	return tempPrefix + hex.EncodeToString(sum[:nameBytes]) + tempSuffix
}
