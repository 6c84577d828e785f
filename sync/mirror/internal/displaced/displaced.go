// Package displaced keeps what a rollout replaces and the store cannot give back, and restores it if the rollout is taken back:
//   - a file of others, from a package for instance, at a path that the rollout adds;
//   - a local edit or removal of one of the mirror's files, where the mirror leaves those alone.
//
// Each is in the state directory as LABEL/PATH, see label. The journal's base of the path says what is due, so a crash at any point
// loses nothing. Every call may block on the disk.
package displaced

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"time"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/statedir"
	"syncagent/sync/mirror/internal/tree"
)

// DirName ends like the name of a backup, so that the directory is removed like one.
const DirName = "-rollout" + layout.PrevDir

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

// label says which step has displaced a file. Its text is DURING, DURING+BEFORE or DURING+BEFORE+gone.
type label struct {
	during string // the version of the rollout; noFile if it removes the path
	before string // the version that was edited; empty: the file was not the mirror's
	gone   bool   // the edit removed the file, and what is saved only names the path
}

const noFile = "none"

func labelOf(i plan.Item) label {
	l := label{during: noFile}
	if i.HasDesired {
		l.during = i.Desired.Version.String()
	}
	if i.HasBase {
		l.before, l.gone = i.Base.Version.String(), i.OnDisk.Kind == plan.Absent
	}
	return l
}

func (l label) String() string {
	switch {
	case l.gone:
		return l.during + "+" + l.before + "+gone"
	case l.before != "":
		return l.during + "+" + l.before
	}
	return l.during
}

func parseLabel(text string) (l label) {
	l.during, text, _ = strings.Cut(text, "+")
	l.before, _, l.gone = strings.Cut(text, "+")
	return l
}

// Trees are where the files of a mirror are.
type Trees struct {
	Root *tree.Tree // has the files of others
	Own  *tree.Tree // has those of the mirror: the same, or its live generation
}

// Save saves what these writes and removals replace, durably.
func (f *Files) Save(from Trees, changes []plan.Item) error {
	if len(changes) == 0 {
		return nil
	}
	f.none = false
	dir, err := f.State.Make(f.State.Name(DirName))
	if err != nil {
		return fmt.Errorf("save files before a rollout: %w", err)
	}
	saved := tree.Of(dir)
	defer saved.Close()
	for _, i := range changes {
		l := labelOf(i)
		as := l.String() + "/" + i.Path
		switch {
		case l.gone:
			err = noteGone(saved, as)
		case l.before != "":
			err = from.Own.Save(i.Path, saved, as)
		default:
			err = from.Root.Save(i.Path, saved, as)
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return fmt.Errorf("save %s before a rollout: %w", i.Path, err)
		}
	}
	return saved.Sync()
}

// noteGone makes a link that leads nowhere.
func noteGone(saved *tree.Tree, as string) error {
	if err := saved.MakeDirs(layout.Parent(as)); err != nil {
		return err
	}
	dir, err := saved.Open(layout.Parent(as))
	if err != nil {
		return err
	}
	saved.MarkUnsynced(layout.Parent(as))
	return dir.Symlink(noFile, layout.Name(as))
}

// Restore puts back what was saved for paths that have their base of before, and drops it for those that have moved on.
func (f *Files) Restore(to Trees, j *journal.Journal) error {
	if f.none {
		return nil
	}
	name, needed := f.State.Name(DirName), false
	err := f.State.With(func(state fsys.Dir) error {
		dir, err := tree.OpenDir(state, name)
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		saved := tree.Of(dir)
		defer saved.Close()
		err = saved.Walk(".", func(at string) error {
			text, path, _ := strings.Cut(at, "/")
			i := plan.Item{Path: path}
			i.Base, i.HasBase = j.Base(path)
			l, now := parseLabel(text), noFile
			if i.HasBase {
				now = i.Base.Version.String()
			}
			var err error
			switch {
			case now == l.during:
				needed = true
				return nil
			case now == l.before:
				err = redoEdit(saved, at, to.Own, i, l.gone)
			case now == noFile && l.before == "":
				err = putBack(saved, at, to.Root, path)
			}
			if err != nil {
				return err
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
	return place(saved, at, root, path)
}

// redoEdit puts a saved edit in the place of the file that the mirror wrote. Anything else there is that edit, or a later one.
func redoEdit(saved *tree.Tree, at string, own *tree.Tree, i plan.Item, gone bool) error {
	if err := own.Observe(&i); err != nil || !i.OnDisk.SameAsBase {
		return err
	}
	if gone {
		return errors.Join(own.Remove(i.Path), own.Sync())
	}
	return place(saved, at, own, i.Path)
}

func place(saved *tree.Tree, at string, to *tree.Tree, path string) error {
	temp := layout.TempBeside(path)
	if err := saved.Save(at, to, temp); err != nil {
		return err
	}
	if replaced, err := to.Lstat(path); err == nil {
		to.MakeNewer(temp, replaced)
	} else { // the file of the rollout has just been removed
		to.Touch(temp, plan.Stamp(time.Time{}, time.Now()))
	}
	return errors.Join(to.Move(temp, path), to.Sync())
}
