// Package backup keeps the files that a change on trial replaces or removes, and puts them back. They are beside the journal, so that
// no command finds old files below the mirror's directory. Every call may block on the disk.
package backup

import (
	"errors"
	"io/fs"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// Backup is the open directory with the previous files. Not safe for concurrent use.
type Backup struct{ files *tree.Tree }

func in(dir fsys.Dir) Backup { return Backup{tree.New(dir, -1, -1, map[string]plan.Fingerprint{})} }

// Make returns an empty backup in place of the last one.
func Make(root *tree.Tree, state statedir.State) (Backup, error) {
	if err := Clear(root, state); err != nil {
		return Backup{}, err
	}
	dir, err := state.Make(state.Name(layout.PrevDir))
	return in(dir), err
}

// Open returns the last backup, which is empty if somebody took it away. An earlier release kept it in the root.
func Open(root *tree.Tree, state statedir.State) (Backup, error) {
	dir, err := tree.OpenDir(root.Root, layout.PrevDir)
	if errors.Is(err, fs.ErrNotExist) {
		err = state.With(func(d fsys.Dir) error {
			dir, err = d.OpenDir(state.Name(layout.PrevDir))
			return err
		})
	}
	if errors.Is(err, fs.ErrNotExist) {
		return in(nil), nil
	}
	return in(dir), err
}

// Clear removes the last backup.
func Clear(root *tree.Tree, state statedir.State) error {
	return errors.Join(root.ClearDir(layout.PrevDir), state.With(func(d fsys.Dir) error {
		if _, err := d.Lstat(state.Name(layout.PrevDir)); errors.Is(err, fs.ErrNotExist) {
			return nil // to remove it would be an error on a read-only disk
		}
		return d.RemoveAll(state.Name(layout.PrevDir))
	}))
}

// Sync makes the saved files durable.
func (b Backup) Sync() error { return b.files.Sync() }

// Close closes the directory.
func (b Backup) Close() { b.files.Close() }

// Save saves the entry at a path; false if there is none, or a directory.
func (b Backup) Save(from *tree.Tree, path string) (bool, error) {
	info, err := from.Lstat(path)
	if errors.Is(err, fs.ErrNotExist) || tree.IsObstacle(err) || err == nil && info.IsDir() {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return true, from.Save(path, b.files, path)
}

// Target is the directory that files go back to. The items of its functions say what was seen at the path.
type Target struct {
	Tree       *tree.Tree
	Journal    *journal.Journal
	KeepsEdits bool
	Put        func(i plan.Item, temp string) error
	Remove     func(plan.Item) error
}

var errLost = errors.New("its backup is lost")

// Restore makes one path what it was before the change, or returns why it is not. After a crash that may have been done already.
func (b Backup) Restore(t journal.Undo, to Target) error {
	i, old, kept := plan.Item{Path: t.Path}, plan.Item{Path: t.Path}, plan.Item{Path: t.Path}
	i.Base, i.HasBase = to.Journal.Base(t.Path)
	if t.Old != nil {
		base, err := t.Old.Base()
		if err != nil {
			return err
		}
		old.Base, old.HasBase, kept.Base, kept.HasBase = base, true, base, true
	}
	if err := errors.Join(to.Tree.Observe(&i), to.Tree.Observe(&old), b.files.Observe(&kept)); err != nil {
		return err
	}
	switch {
	case t.Saved && kept.OnDisk.Kind == plan.Absent && !old.OnDisk.SameAsBase:
		return errLost
	case t.Saved && (kept.SameFileAs(&i) || old.OnDisk.SameAsBase && !kept.OnDisk.SameAsBase && !i.OnDisk.SameAsBase): // it was never replaced, or put back before a crash
		to.Tree.MarkUnsynced(layout.Parent(t.Path))
		return nil
	case to.KeepsEdits && i.Edited():
		return tree.ErrChanged
	case !t.Saved && i.OnDisk.Kind == plan.Absent:
		return nil
	case !t.Saved:
		return to.Remove(i)
	case i.OnDisk.Kind == plan.Directory:
		return tree.ErrDirInWay
	}
	temp := layout.Join(layout.Parent(t.Path), layout.TempName())
	err := b.files.Save(t.Path, to.Tree, temp)
	if err == nil {
		err = to.Put(i, temp)
	}
	if err != nil {
		_ = to.Tree.Discard(temp) // the sweep will find it
	}
	return err
}
