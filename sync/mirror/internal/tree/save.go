package tree

import (
	"errors"
	"io"
	"os"
	"syscall"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Save gives a file or link a second name, in another tree.
func (t *Tree) Save(path string, to *Tree, as string) error {
	if err := to.MakeDirs(layout.Parent(as)); err != nil {
		return err
	}
	d, err := to.Open(layout.Parent(as))
	if err != nil {
		return err
	}
	to.unsynced[layout.Parent(as)] = true
	return t.saveTo(path, d, layout.Name(as))
}

// saveTo makes a hard link, which has mode, owner and attributes and needs no copy, or else a copy.
func (t *Tree) saveTo(path string, to fsys.Dir, as string) error {
	d, err := t.Open(layout.Parent(path))
	if err != nil {
		return err
	}
	err = d.Link(layout.Name(path), to, as)
	if !errors.Is(err, syscall.EXDEV) && !errors.Is(err, syscall.EPERM) && !errors.Is(err, errors.ErrUnsupported) {
		return err
	}
	if target, err := d.Readlink(layout.Name(path)); err == nil {
		return to.Symlink(target, as)
	}
	return t.CopyTo(path, to, as, true)
}

// CopyTo copies a file with its mode, owner, time and attributes. If we may not set the group of a private file, only we can read
// the copy.
func (t *Tree) CopyTo(path string, to fsys.Dir, as string, durable bool) error {
	i := plan.Item{Path: path}
	if err := t.Observe(&i); err != nil {
		return err
	}
	from, err := t.OpenUnchanged(path, i.OnDisk.Fingerprint)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // read only
	info, err := from.file.Stat()
	if err != nil {
		return err
	}
	f, err := to.Open(as, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(f, from)
	was := AttrsOf(info)
	sameGroup := f.Chown(int(was.UID), int(was.GID)) == nil || f.Chown(-1, int(was.GID)) == nil
	if err == nil && (sameGroup || was.Mode&0o004 != 0) {
		err = f.Chmod(info.Mode().Perm())
		mode, _ := fsys.ModeFromACL(from.file) // only a file with such a list needs it
		fsys.KeepAttributes(from.file, f, mode, false)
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
