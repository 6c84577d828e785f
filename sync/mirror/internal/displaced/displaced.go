// Package displaced keeps the files of others that a rollout replaces, and brings them back if the rollout is taken back. A rollout
// may add a path whose file the directory has already, from a package for instance.
//
// Such a file is in the state directory as VERSION/PATH, with the version that has replaced it. The journal's base of the path says
// what is due, so a crash at any point loses nothing. Every call may block on the disk.
package displaced

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// dirName ends like the name of a backup, so that the directory is removed like one.
const dirName = "-rollout" + layout.PrevDir

// Files are the displaced files of one mirror. Not safe for concurrent use.
type Files struct {
	State statedir.State
	none  bool // it is known that no file is saved
}

// InTheWay reports whether the root has a file or link at a path, other than a link into the live generation.
func InTheWay(root *tree.Tree, path string) bool {
	info, err := root.Lstat(path)
	return err == nil && (info.Mode().IsRegular() || root.LinkTarget(path) != "")
}

// Save saves the files that are in the way of these writes, durably.
func (f *Files) Save(root *tree.Tree, writes []plan.Item) error {
	if len(writes) == 0 {
		return nil
	}
	f.none = false
	dir, err := f.State.Make(f.State.Name(dirName))
	if err != nil {
		return fmt.Errorf("save files before a rollout: %w", err)
	}
	saved := tree.New(dir, -1, -1, nil)
	defer saved.Close()
	for _, i := range writes {
		if err := root.Save(i.Path, saved, i.Desired.Version.String()+"/"+i.Path); err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("save %s before a rollout: %w", i.Path, err)
		}
	}
	return saved.Sync()
}

// Restore puts back the files whose paths have no base, and drops those whose paths have moved on to another version.
func (f *Files) Restore(root *tree.Tree, j *journal.Journal) error {
	if f.none {
		return nil
	}
	name, needed := f.State.Name(dirName), false
	err := f.State.With(func(state fsys.Dir) error {
		dir, err := tree.OpenDir(state, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		saved := tree.New(dir, -1, -1, map[string]plan.Fingerprint{})
		defer saved.Close()
		err = saved.Walk(".", func(at string) error {
			version, path, _ := strings.Cut(at, "/")
			b, based := j.Base(path)
			if based && b.Version.String() == version {
				needed = true
				return nil
			}
			if !based {
				if err := putBack(saved, at, root, path); err != nil {
					return err
				}
			}
			return saved.Discard(at)
		})
		if err != nil || needed {
			return err
		}
		return state.RemoveAll(name)
	})
	if err != nil {
		return fmt.Errorf("restore files after a rollout: %w", err)
	}
	f.none = !needed
	return nil
}

// putBack gives a saved file its path again, unless something else is there.
func putBack(saved *tree.Tree, at string, root *tree.Tree, path string) error {
	if _, err := root.Lstat(path); !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	temp := layout.Join(layout.Parent(path), layout.TempName())
	if err := saved.Save(at, root, temp); err != nil {
		return err
	}
	return errors.Join(root.Move(temp, path), root.Sync())
}
