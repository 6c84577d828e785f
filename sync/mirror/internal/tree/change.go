package tree

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"syscall"

	"syncagent/internal/record"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Stage writes a new file with its mode, owner and time, the same on every host, under a temporary path. The caller syncs and closes
// the file, and moves or discards it. After an error nothing is left. Errors of r are returned unchanged.
func (t *Tree) Stage(temp string, w plan.Desired, r io.Reader) (f fsys.File, b plan.Base, err error) {
	d, err := t.Open(layout.Parent(temp))
	if err != nil {
		return nil, b, err
	}
	f, err = d.Open(layout.Name(temp), os.O_WRONLY|os.O_CREATE|os.O_EXCL|syscall.O_NONBLOCK, 0o600) // Go would set and clear the last flag: four calls
	if err != nil {
		return nil, b, err
	}
	sum := sha256.New()
	b.Size, err = io.CopyBuffer(struct{ io.Writer }{io.MultiWriter(f, sum)}, struct{ io.Reader }{r}, t.buffer())
	if err == nil {
		err = fsys.SetAttrs(f, t.owner, t.group, w.Mode)
	}
	if err == nil && w.Version.HLC != 0 { // a template's version has a time only after a forced reload
		err = d.Touch(layout.Name(temp), w.Version.HLC.Time())
	}
	if err != nil {
		_ = f.Close() // it is removed
		return nil, b, errors.Join(err, d.Remove(layout.Name(temp)))
	}
	b.Hash = plan.Hash(sum.Sum(nil))
	return f, b, nil
}

// unlink removes a file or an empty directory.
func (t *Tree) unlink(path string) error {
	d, err := t.Open(layout.Parent(path))
	if err != nil {
		return err
	}
	return d.Remove(layout.Name(path))
}

// Discard removes a staged file. It is no error if it is gone.
func (t *Tree) Discard(temp string) error {
	if temp == "" {
		return nil // it was found in place
	}
	if err := t.unlink(temp); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// Remove removes what is at the path, unless it is a directory.
func (t *Tree) Remove(path string) error {
	info, err := t.Lstat(path)
	if err == nil && info.IsDir() {
		err = ErrDirInWay
	}
	if err != nil {
		return err
	}
	t.unsynced[layout.Parent(path)] = true
	return t.unlink(path)
}

// WhyFixed is fsys.WhyFixed for a path, or for the highest directory above it that has yet to be made.
func (t *Tree) WhyFixed(path string) error {
	d, err := t.Open(layout.Parent(path))
	switch {
	case err == nil:
		return fsys.WhyFixed(d, layout.Name(path))
	case layout.Parent(path) != ".":
		return t.WhyFixed(layout.Parent(path))
	}
	return nil
}

// openParents opens the directories of two paths. They are valid until the next call.
func (t *Tree) openParents(from, to string) (a, b fsys.Dir, err error) {
	_, err = t.Open(layout.Parent(from))
	if err != nil {
		return nil, nil, err
	}
	b, err = t.Open(layout.Parent(to))
	if err != nil {
		return nil, nil, err
	}
	a, err = t.Open(layout.Parent(from)) // once more: the second may have closed the first, this one does not close the second
	return a, b, err
}

// Move renames a file from one directory to another.
func (t *Tree) Move(from, to string) error { return t.addName(fsys.Dir.Rename, from, to) }

// Link makes a hard link.
func (t *Tree) Link(from, to string) error { return t.addName(fsys.Dir.Link, from, to) }

// addName gives a file a new name, which the next sync makes durable.
func (t *Tree) addName(by func(fsys.Dir, string, fsys.Dir, string) error, from, to string) error {
	a, b, err := t.openParents(from, to)
	if err != nil {
		return err
	}
	if err := by(a, layout.Name(from), b, layout.Name(to)); err != nil {
		return err
	}
	t.unsynced[layout.Parent(to)] = true
	return nil
}

// MakeDir makes one directory with the mirror's mode and owner. Its parent exists. It is no error if it exists already.
func (t *Tree) MakeDir(dir string) error { return t.MakeDirFor(dir, 0) }

// MakeDirFor is MakeDir for a directory that will get another mode. It has the sticky bit of that mode from the start; see
// fsys.Dir.SetAttrs.
func (t *Tree) MakeDirFor(dir string, later fs.FileMode) error {
	sticky := later & fs.ModeSticky
	up, err := t.Open(layout.Parent(dir))
	if err != nil {
		return err
	}
	err = up.Mkdir(layout.Name(dir), unfinishedMode|sticky)
	if errors.Is(err, fs.ErrExist) {
		_, err = t.Open(dir)
		return err
	}
	if err != nil {
		return err
	}
	t.unsynced[layout.Parent(dir)], t.unsynced[dir] = true, true
	d, err := t.Open(dir)
	if err != nil {
		return err
	}
	return d.SetAttrs(t.owner, t.group, DirMode|sticky)
}

// IsPlainDir reports whether a directory has the mode, owner and attributes that MakeDir would give it. Then nothing is lost if it
// is removed and made again.
func (t *Tree) IsPlainDir(dir string) bool {
	up, err := t.Open(layout.Parent(dir))
	if err != nil {
		return false
	}
	inherited := fsys.InheritanceOf(up)
	d, err := t.Open(dir)
	if err != nil {
		return false
	}
	info, err := d.Stat()
	if err != nil {
		return false
	}
	owner := t.owner
	if owner < 0 {
		owner = os.Geteuid()
	}
	return info.Mode().Perm() == DirMode && int(AttrsOf(info).UID) == owner && fsys.InheritanceOf(d) == inherited
}

// MakeDirs makes a directory and its parents. The staging directories are private to this user.
func (t *Tree) MakeDirs(dir string) error {
	if dir == "." {
		return nil
	}
	if _, err := t.Open(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := t.MakeDirs(layout.Parent(dir)); err != nil {
		return err
	}
	if layout.Parent(dir) == "." && (dir == layout.NextDir || dir == layout.PrevDir) {
		t.unsynced["."] = true
		return t.Root.Mkdir(dir, 0o700)
	}
	return t.MakeDir(dir)
}

// RemoveDir removes a directory if it is empty, and reports whether it is gone now.
func (t *Tree) RemoveDir(dir string) (gone bool, err error) {
	info, err := t.Lstat(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if d, ok := t.dirs[dir]; ok {
		_ = d.Close() // opened for reading
		delete(t.dirs, dir)
	}
	err = t.unlink(dir)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	delete(t.unsynced, dir)
	t.unsynced[layout.Parent(dir)] = true
	return true, nil
}

// RemoveEmptyDirs removes a directory and those in it. A file that has come meanwhile stays, and is an error.
func (t *Tree) RemoveEmptyDirs(dir string) error {
	below, err := t.Entries(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range below {
		if err == nil && e.IsDir() {
			err = t.RemoveEmptyDirs(dir + "/" + e.Name())
		}
	}
	if err != nil {
		return err
	}
	gone, err := t.RemoveDir(dir)
	if err == nil && !gone {
		err = ErrDirInWay
	}
	return err
}

// ClearDir removes one of the mirror's own directories with its content. It is no error if there is none.
func (t *Tree) ClearDir(dir string) error {
	t.CloseDirs()
	maps.DeleteFunc(t.unsynced, func(d string, _ bool) bool { return record.Covers(dir, d) })
	if _, err := t.Root.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // to remove it would be an error on a read-only disk
	}
	return t.Root.RemoveAll(dir)
}

// MarkUnsynced has the next sync include a directory.
func (t *Tree) MarkUnsynced(dir string) { t.unsynced[dir] = true }

// Sync makes the new names durable, parents first: otherwise a power cut could lose a directory with a file that was moved there.
func (t *Tree) Sync() error {
	for _, dir := range slices.Sorted(maps.Keys(t.unsynced)) {
		d, err := t.Open(dir)
		if errors.Is(err, fs.ErrNotExist) || IsObstacle(err) {
			delete(t.unsynced, dir) // it was removed, so nothing is left to sync
			continue
		}
		if err != nil {
			return err
		}
		if err := d.Sync(); err != nil {
			return fmt.Errorf("sync directory %s: %w", dir, err)
		}
		delete(t.unsynced, dir)
	}
	return nil
}

// Sweep removes the temporary files that a crash left in a directory. Made says that the mirror created the directory: if the crash
// came before its mode and owner were set, Sweep sets them.
func (t *Tree) Sweep(dir string, made bool) error {
	d, err := t.Open(dir)
	if errors.Is(err, fs.ErrNotExist) || IsObstacle(err) {
		return nil
	}
	if err != nil {
		return err
	}
	entries, err := d.Entries()
	for _, e := range entries {
		if layout.IsTemp(e.Name()) {
			err = errors.Join(err, d.Remove(e.Name()))
		}
	}
	if info, failed := d.Stat(); failed == nil && made && info.Mode().Perm() == unfinishedMode {
		err = errors.Join(err, d.SetAttrs(t.owner, t.group, DirMode))
	}
	return err
}

// Renumber changes the owner and the group of a file or directory if the maps have their numbers.
func (t *Tree) Renumber(path string, users, groups map[int]int) error {
	f, err := t.OpenFile(path)
	if err != nil {
		return err
	}
	defer f.Close() //nolint:errcheck // read only
	info, err := f.Stat()
	if err != nil {
		return err
	}
	st := info.Sys().(*syscall.Stat_t)
	owner, newOwner := users[int(st.Uid)]
	group, newGroup := groups[int(st.Gid)]
	if !newOwner && !newGroup {
		return nil
	}
	if !newOwner {
		owner = -1
	}
	if !newGroup {
		group = -1
	}
	return f.Chown(owner, group)
}
