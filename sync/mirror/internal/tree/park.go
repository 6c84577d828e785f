package tree

import (
	"errors"
	"io/fs"
	"slices"

	"syncagent/sync/mirror/internal/layout"
)

// An empty directory whose name a file needs, and that may have to return, is parked: it gets a hidden name in its own parent, see
// layout.Parked. Making it again would not do, because a service may not set the setgid bit, nor a user the owner or group of others.

// NeedsParking reports whether a directory is empty except for parked ones, and MakeDir could not make it again as it is.
func (t *Tree) NeedsParking(dir string) bool {
	entries, err := t.Entries(dir)
	if err != nil || slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !layout.IsParked(e.Name()) }) {
		return false
	}
	return len(entries) > 0 || !t.isLikeNew(dir)
}

// Park parks a directory with those in it. If they hold a file, they stay, and the error is ErrDirInWay.
func (t *Tree) Park(dir string) error {
	if err := t.Sync(); err != nil { // else a power cut could bring removed files back, under the hidden name
		return err
	}
	if err := t.moveDir(dir, layout.Parked(dir)); err != nil {
		return err
	}
	// A file may come until the directory has lost its name, so this test must follow the move.
	if err := t.Walk(layout.Parked(dir), func(string) error { return ErrDirInWay }); err != nil {
		return errors.Join(err, t.moveDir(layout.Parked(dir), dir))
	}
	return nil
}

// Unpark gives a parked directory its name back, in place of any empty ones. It does nothing if none is parked.
func (t *Tree) Unpark(dir string) error {
	_, err := t.Lstat(layout.Parked(dir))
	if errors.Is(err, fs.ErrNotExist) || IsObstacle(err) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := t.RemoveEmptyDirs(dir); err != nil { // a command may have made them
		return err
	}
	return t.moveDir(layout.Parked(dir), dir)
}

// RemoveParked removes a parked directory, given its hidden path. It is no error if there is none.
func (t *Tree) RemoveParked(hidden string) error {
	if _, err := t.Lstat(hidden); IsObstacle(err) { // a file has taken the name of a directory above it
		return nil
	}
	return t.RemoveEmptyDirs(hidden)
}

func (t *Tree) moveDir(from, to string) error {
	t.CloseDirs() // they are known by their paths
	return t.Move(from, to)
}
