package tree

import (
	"errors"
	"io/fs"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
)

// A new file gets its group, its ACL and its security label from the directory in which it is made; a rename changes none of them. So
// each directory below layout.NextDir has to pass on the same as the real directory that it stands for.

// MakeStagingDirs makes the staging directory for dir of the tree files, and its parents. With replaces, the staging directories will
// take the place of the real ones, and get their mode, owner and attributes as well.
func (t *Tree) MakeStagingDirs(dir string, files *Tree, replaces bool) error {
	if dir == "." {
		return t.MakeDirs(layout.NextDir) // it is made in the root, so it inherits from that
	}
	at := layout.NextDir + "/" + dir
	if _, err := t.Open(at); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := t.MakeStagingDirs(layout.Parent(dir), files, replaces); err != nil {
		return err
	}
	var sticky fs.FileMode
	if info, err := files.Lstat(dir); err == nil && replaces {
		sticky = info.Mode() & fs.ModeSticky
	}
	if err := t.MakeDirFor(at, sticky); err != nil {
		return err
	}
	up, err := files.Open(layout.Parent(dir))
	var model fsys.Dir
	if err == nil {
		model, err = OpenDir(up, layout.Name(dir)) // not from the cache, which the next calls may close
	}
	if errors.Is(err, fs.ErrNotExist) || IsObstacle(err) {
		return nil // the real directory will be new, too
	}
	if err != nil {
		return err
	}
	defer model.Close() //nolint:errcheck // opened for reading
	if err := t.inheritFrom(model, at, sticky); err != nil || !replaces {
		return err
	}
	made, err := t.Open(at)
	if err != nil {
		return err
	}
	return fsys.CopyDirAttrs(model, made, t.owner, t.group)
}

// LinkStaged links files into the staging directory, which is the next generation, and leaves out those that are gone. They are below
// from in the root. Files is that of MakeStagingDirs.
func (t *Tree) LinkStaged(from string, paths []string, files *Tree) error {
	if err := t.MakeDirs(layout.NextDir); err != nil {
		return err
	}
	for _, path := range paths {
		if err := t.MakeStagingDirs(layout.Parent(path), files, true); err != nil {
			return err
		}
		err := t.Link(from+path, layout.NextDir+"/"+path)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// inheritFrom replaces an empty directory by one that was made in model, if model passes on something else. Setting the attributes
// would not do: a service may not set the setgid bit, nor a user a group of others.
func (t *Tree) inheritFrom(model fsys.Dir, dir string, sticky fs.FileMode) error {
	made, err := t.Open(dir)
	if err != nil || fsys.InheritanceOf(made) == fsys.InheritanceOf(model) {
		return err
	}
	temp := layout.TempName()
	if err := model.Mkdir(temp, 0o700|sticky); err != nil {
		return nil //nolint:nilerr // no file can be put there either, and only such a file has to fail
	}
	_, err = t.RemoveDir(dir)
	var up fsys.Dir
	if err == nil {
		up, err = t.Open(layout.Parent(dir))
	}
	if err == nil && model.Rename(temp, up, layout.Name(dir)) == nil {
		t.MarkUnsynced(dir)
		return nil
	}
	return errors.Join(err, model.Remove(temp), t.MakeDirFor(dir, sticky)) // as above: model is on another mount
}
