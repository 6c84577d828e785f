package savepoint

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// Restored says what Restore has found.
type Restored struct {
	Touched bool    // a mirror was about to change one of its files
	Changed bool    // one of them, or the live generation, was not as before
	Left    []error // why some paths are not back
}

// Restore makes every kept path what it was. The mirrors must be stopped. It can be repeated after an error or a crash. A path with an
// obstacle does not keep the others from coming back, and a new directory stays if other programs have put files into it.
func (p *Point) Restore() (Restored, error) {
	r := restorer{Point: p, trees: map[Root]*tree.Tree{}}
	defer r.close()
	keys := slices.Sorted(maps.Keys(p.entries))
	for _, e := range p.entries {
		r.makeNewer(e)
	}
	keys, err := r.restoreSingleFiles(keys)
	if err != nil {
		return r.Restored, err
	}
	for _, key := range slices.Backward(keys) {
		if err := r.do(p.entries[key], r.clear); err != nil {
			return r.Restored, err
		}
	}
	if err := r.sync(); err != nil {
		return r.Restored, err
	}
	r.close() // some roots are gone
	for _, key := range keys {
		if err := r.do(p.entries[key], r.putBack); err != nil {
			return r.Restored, err
		}
	}
	return r.Restored, r.sync()
}

type restorer struct {
	*Point
	Restored
	trees map[Root]*tree.Tree
}

// restoreSingleFiles takes the values out of files that share their directory, and returns the other keys. That comes before their markers
// go, because the mirror of the directory may be running, and would publish them.
func (r *restorer) restoreSingleFiles(keys []string) (others []string, err error) {
	for _, key := range keys {
		e := r.entries[key]
		if !isSingleFile(e) {
			others = append(others, key)
			continue
		}
		if err := errors.Join(r.do(e, r.clear), r.do(e, r.putBack)); err != nil {
			return nil, err
		}
	}
	return others, r.sync()
}

func isSingleFile(e entry) bool {
	if e.Path != e.File {
		return false
	}
	now, err := fsys.OS{}.Lstat(e.key())
	return err == nil && now.Mode().IsRegular()
}

func (r *restorer) close() {
	for _, t := range r.trees {
		t.Close()
	}
	clear(r.trees)
}

func (r *restorer) sync() (err error) {
	for _, t := range r.trees {
		if t.Root != nil {
			err = errors.Join(err, t.Sync())
		}
	}
	return err
}

func (r *restorer) tree(root Root) (*tree.Tree, error) {
	if t, opened := r.trees[root]; opened {
		return t, nil
	}
	t, err := root.Open()
	if err == nil {
		r.trees[root] = t
	}
	return t, err
}

// do takes one step for an entry. It returns the errors that may pass, such as a full disk: the savepoint must stay until then.
func (r *restorer) do(e entry, step func(*tree.Tree, entry) (changed bool, err error)) error {
	t, err := r.tree(e.Root)
	changed := false
	if err == nil {
		changed, err = step(t, e)
	}
	visible := r.isVisible(e)
	r.Touched = r.Touched || visible
	r.Changed = r.Changed || changed && (visible || e.Path == layout.LiveLink)
	if err == nil {
		return nil
	}
	err = fmt.Errorf("restore %s: %w", e.key(), err)
	inTheWay := tree.IsObstacle(err) || errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrExist)
	if !inTheWay {
		return err
	}
	r.Left = append(r.Left, err)
	return nil
}

// makeNewer makes a kept file newer than the one that applications find in its place, so that they load it again.
func (r *restorer) makeNewer(e entry) {
	shown := e
	if generation, below, _ := strings.Cut(e.Path, "/"); layout.IsGeneration(generation) {
		shown.Path = below
	}
	if e.Kind != file || !r.isVisible(shown) {
		return
	}
	t, err := r.tree(e.Root)
	if err != nil {
		return // the next steps report it
	}
	now, err := t.Shown(shown.Path)
	saved, lost := r.files.Lstat(e.Saved)
	if err != nil || lost != nil || now.ModTime().Equal(saved.ModTime()) {
		return
	}
	r.files.MakeNewer(e.Saved, now)
	if there, err := t.Lstat(e.Path); err == nil && shown.Path != e.Path && !fsys.SameFile(there, now) {
		t.MakeNewer(e.Path, now) // its generation has stayed in the root, so the kept copy may not be needed
	}
}

// clear removes what cannot stay at a path. What was below it is gone already.
func (r *restorer) clear(t *tree.Tree, e entry) (changed bool, err error) {
	if e.Path == "." {
		return false, r.clearRoot(t, e)
	}
	if err := t.RemoveParked(layout.Parked(e.Path)); fsys.AffectsAll(err) { // the mirror was stopped in the middle of a change
		return false, err
	}
	info, err := t.Lstat(e.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist), tree.IsObstacle(err):
		return false, nil
	case err != nil:
		return false, err
	case info.IsDir():
		if err := t.Sweep(e.Path, false); err != nil || e.Kind == directory || e.Kind == filled {
			return false, err
		}
		return t.RemoveDir(e.Path)
	case e.Kind == nothing, e.Kind == directory:
		return true, t.Remove(e.Path)
	}
	return false, nil
}

// clearRoot removes the names that have come since, as far as they can only be a mirror's.
func (r *restorer) clearRoot(t *tree.Tree, root entry) error {
	if t.Root == nil {
		return nil
	}
	t.CloseDirs()
	names, err := t.Root.Entries()
	for _, e := range names {
		_, known := r.entries[entry{Root: root.Root, Path: e.Name()}.key()]
		ours := isOwn(e.Name()) || root.Kind == stateRoot && !strings.HasPrefix(e.Name(), name)
		if ours && !known {
			err = errors.Join(err, t.Root.RemoveAll(e.Name()))
		}
	}
	return errors.Join(err, t.Root.Sync())
}

// putBack brings back a file or directory. The directory above it is back already.
func (r *restorer) putBack(t *tree.Tree, e entry) (changed bool, err error) {
	if e.Kind != directory && e.Saved == "" {
		return false, nil
	}
	above, err := t.Open(layout.Parent(e.Path))
	if err != nil {
		return false, err
	}
	now, missing := above.Lstat(layout.Name(e.Path))
	if missing == nil && r.isBack(e, now) {
		return false, nil
	}
	t.MarkUnsynced(layout.Parent(e.Path))
	if e.Kind == directory {
		return true, makeDir(above, e)
	}
	files, err := r.tree(Root{Dir: filepath.Join(r.dir, "files"), File: e.File}) // a link gets its name by the rules of its source
	if err != nil {
		return false, err
	}
	temp := layout.TempBeside(e.Path)
	if e.Kind == copied {
		err = files.CopyTo(e.Saved, above, layout.Name(temp), true)
	} else {
		err = files.Save(e.Saved, t, temp)
	}
	if err == nil {
		err = t.Move(temp, e.Path)
	}
	if err != nil {
		_ = t.Discard(temp) // the next sweep will find it
	}
	return true, err
}

func (r *restorer) isBack(e entry, now fs.FileInfo) bool {
	if e.Kind != file {
		return e.Kind == directory && now.IsDir() && now.Mode().Perm() != unfinishedMode
	}
	saved, err := r.files.Lstat(e.Saved)
	untouched := fsys.Inode(now) == e.Inode && now.ModTime().UnixNano() == e.Modified
	return untouched || err == nil && fsys.SameFile(saved, now)
}

// unfinishedMode is the mode of a directory until it has its owner. Nobody else is likely to choose it.
const unfinishedMode = 0o500

func makeDir(above fsys.Dir, e entry) error {
	if err := above.Mkdir(layout.Name(e.Path), unfinishedMode|e.Mode&fs.ModeSticky); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	dir, err := tree.OpenDir(above, layout.Name(e.Path))
	if err != nil {
		return err
	}
	err = dir.SetAttrs(e.UID, e.GID, e.Mode)
	if err == nil && e.Extras != nil {
		err = fsys.SetExtras(dir, e.Mode, *e.Extras)
	}
	return errors.Join(err, dir.Close())
}
