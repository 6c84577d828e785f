package tree

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// ReplaceObserved puts a staged file in place of the entry that i.OnDisk describes. Errors: ErrChanged if another one is there by
// now, which stays; perhaps with ErrEditAside. After an error the caller discards temp.
func (t *Tree) ReplaceObserved(i plan.Item, temp string) error {
	a, b, err := t.openParents(temp, i.Path)
	if err != nil {
		return err
	}
	t.unsynced[layout.Parent(i.Path)] = true
	if i.OnDisk.Kind == plan.Absent {
		err = a.Link(layout.Name(temp), b, layout.Name(i.Path))
		if errors.Is(err, fs.ErrExist) {
			return ErrChanged
		}
		if errors.Is(err, syscall.EPERM) || errors.Is(err, errors.ErrUnsupported) { // no hard links; the kernel reports ErrExist first
			return a.Rename(layout.Name(temp), b, layout.Name(i.Path))
		}
		return errors.Join(err, a.Remove(layout.Name(temp)))
	}
	staged, err := a.Lstat(layout.Name(temp))
	if err == nil {
		err = a.Exchange(layout.Name(temp), b, layout.Name(i.Path))
	}
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		return a.Rename(layout.Name(temp), b, layout.Name(i.Path))
	case errors.Is(err, fs.ErrNotExist):
		return ErrChanged
	case err != nil:
		return err
	}
	if seen, err := isObserved(i, a, layout.Name(temp)); err != nil || !seen {
		return errors.Join(ErrChanged, err, putBack(a, layout.Name(temp), b, layout.Name(i.Path), staged))
	}
	return a.Remove(layout.Name(temp))
}

// ErrEditAside says that somebody's edit has only a temporary name. The caller should save it before that is discarded.
var ErrEditAside = errors.New("an edit could not keep its name")

// putBack gives an edit its name again, which the staged file has had for a moment. What was saved in that moment is a later edit, and
// keeps the name.
func putBack(a fsys.Dir, temp string, b fsys.Dir, name string, staged fs.FileInfo) error {
	err := a.Exchange(temp, b, name)
	if errors.Is(err, fs.ErrNotExist) { // the staged file was moved or removed in place of the edit
		err = a.Link(temp, b, name)
	} else if err == nil && !isStill(staged, a, temp) {
		return errors.Join(ErrEditAside, a.Exchange(temp, b, name))
	}
	if err != nil {
		return errors.Join(ErrEditAside, err)
	}
	return nil
}

// isStill reports whether an entry is a file that was seen under another name, and unchanged.
func isStill(was fs.FileInfo, d fsys.Dir, entry string) bool {
	is, err := d.Lstat(entry)
	return err == nil && sameButRenamed(FingerprintOf(is), FingerprintOf(was))
}

// Rewrite replaces a file by one with another content, and the same mode, owner and extended attributes.
func (t *Tree) Rewrite(path string, content []byte) error {
	old, err := t.OpenFile(path)
	if err != nil {
		return err
	}
	defer old.Close() //nolint:errcheck // read only
	info, err := old.Stat()
	if err != nil {
		return err
	}
	mode, listed := fsys.ModeFromACL(old)
	if !listed {
		mode = info.Mode().Perm()
	}
	temp := layout.TempBeside(path)
	staged, _, err := t.Stage(temp, plan.Desired{Mode: mode}, bytes.NewReader(content))
	if err != nil {
		return err
	}
	was := AttrsOf(info)
	given, err := t.GiveOwner(staged, plan.Kept{Owned: true, UID: was.UID, GID: was.GID})
	if err == nil && !given && mode&0o004 == 0 { // the readers of the old file would be locked out
		err = fmt.Errorf("keep the owner %d and group %d of the file: %w", was.UID, was.GID, fs.ErrPermission)
	}
	fsys.KeepAttributes(old, staged, mode, false)
	err = errors.Join(err, staged.Sync(), staged.Close())
	if err == nil {
		err = t.Move(temp, path)
	}
	if err != nil {
		return errors.Join(err, t.Discard(temp))
	}
	return nil
}

// RemoveObserved removes the entry that i.OnDisk describes. Errors: ErrChanged if another one is there by now, which stays;
// perhaps with ErrEditAside, for layout.RemovedName; fs.ErrNotExist.
func (t *Tree) RemoveObserved(i plan.Item) error {
	d, err := t.Open(layout.Parent(i.Path))
	if err != nil {
		return err
	}
	temp := layout.RemovedName(i.Path)
	if err := d.Rename(layout.Name(i.Path), d, temp); err != nil {
		return err
	}
	t.unsynced[layout.Parent(i.Path)] = true
	seen, err := isObserved(i, d, temp)
	if err == nil && seen {
		return d.Remove(temp)
	}
	err = errors.Join(ErrChanged, err)
	switch back := d.Link(temp, d, layout.Name(i.Path)); {
	case back == nil:
		return errors.Join(err, d.Remove(temp))
	case errors.Is(back, fs.ErrExist): // edited once more meanwhile
		return errors.Join(err, ErrEditAside)
	}
	return errors.Join(err, d.Rename(temp, d, layout.Name(i.Path))) // a directory has no second name
}

// isObserved reports whether an entry is the one that i.OnDisk describes.
func isObserved(i plan.Item, d fsys.Dir, entry string) (bool, error) {
	info, err := d.Lstat(entry)
	if err != nil {
		return false, err
	}
	if i.OnDisk.Kind != plan.Regular {
		return i.OnDisk.Kind == plan.Other && !info.Mode().IsRegular() && !info.IsDir(), nil
	}
	if !info.Mode().IsRegular() {
		return false, nil
	}
	return sameButRenamed(FingerprintOf(info), i.OnDisk.Fingerprint), nil
}

// sameButRenamed compares two fingerprints without the change time, which a rename sets.
func sameButRenamed(is, was plan.Fingerprint) bool {
	return is.Inode == was.Inode && is.Size == was.Size && is.ModTime == was.ModTime
}
