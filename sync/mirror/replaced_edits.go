package mirror

import (
	"errors"
	"io/fs"
	"slices"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/tree"
)

// The store cannot give back a local edit, or what a program writes to a file after the mirror has replaced it. So such files are kept
// like those of others. But a program can edit without end, so they have directories of their own, and only the newest few of a path stay.

// maxEditCopies is how many are kept of one path.
const maxEditCopies = 3

// editCopies keeps the edited and the open files that one step, or one rollback, replaces or removes.
type editCopies struct {
	site
	board *board

	// These are empty after conclude.
	name  string // of the directory in the state directory; empty: none is made yet
	kept  *tree.Tree
	files map[string]editCopy // by path
}

type editCopy struct {
	was    fs.FileInfo
	inRoot bool // it has taken the place of a link of the swap
	edited bool // false: it was only open
}

// keep is called before the file at a path is replaced by next, or removed if that is nil. It returns an error only if an edit would be lost.
func (c *editCopies) keep(path string, next *plan.Base) error {
	if _, done := c.files[path]; done {
		return nil
	}
	f := editCopy{inRoot: c.dir.hasLive() && !c.dir.isLink(layout.First(path))}
	from, i := c.treeOf(f), plan.Item{Path: path}
	i.Base, i.HasBase = c.j.Base(path)
	if from.Observe(&i) != nil || (i.OnDisk.Kind != plan.Regular && from.LinkTarget(path) == "") {
		return nil //nolint:nilerr // what cannot be looked at cannot be replaced either
	}
	f.edited = c.o.Mode == ModePull && i.HasBase && i.Edited() && !hasContent(from, path, next)
	if !f.edited && !isOpenIn(from, path) {
		return nil
	}
	err := c.save(from, path, f)
	if !f.edited || errors.Is(err, fs.ErrNotExist) { // an incoming change must not wait for a program
		return nil
	}
	return err
}

// keepIfAble is keep for a change that cannot wait.
func (c *editCopies) keepIfAble(path string, next *plan.Base) {
	if err := c.keep(path, next); err != nil {
		c.o.Log.Error("a local edit cannot be kept, and is lost", "dir", c.o.Dir, "path", path, "error", err)
	}
}

func hasContent(in *tree.Tree, path string, content *plan.Base) bool {
	if content == nil {
		return false
	}
	i := plan.Item{Path: path, Base: *content, HasBase: true}
	return in.Observe(&i) == nil && i.OnDisk.SameAsBase
}

func isOpenIn(in *tree.Tree, path string) bool {
	open, known := in.OpenForWriting(path)
	return open && known
}

func (c *editCopies) treeOf(f editCopy) *tree.Tree {
	if f.inRoot {
		return c.dir.top
	}
	return c.dir.files()
}

func (c *editCopies) save(from *tree.Tree, path string, f editCopy) (err error) {
	if c.name == "" {
		name := c.state.NewEdits()
		dir, err := c.state.Make(name)
		if err != nil {
			return err
		}
		c.name, c.kept, c.files = name, tree.Of(dir), map[string]editCopy{}
	}
	f.was, err = from.Lstat(path)
	if err == nil {
		err = from.Save(path, c.kept, path)
	}
	if err == nil {
		c.files[path] = f
	}
	return err
}

// sync makes the copies durable.
func (c *editCopies) sync() error {
	if c.name == "" {
		return nil
	}
	return c.kept.Sync()
}

// conclude drops the copies that have turned out to be needless, and the oldest ones. It says in the status where the others are.
func (c *editCopies) conclude() {
	if c.name == "" {
		return
	}
	var stay []string
	var err error
	for path, f := range c.files {
		if c.isNeeded(path, f) {
			stay = append(stay, path)
		} else {
			err = errors.Join(err, c.kept.Remove(path))
		}
	}
	c.kept.Close()
	if err := errors.Join(err, c.state.With(c.dropOldest)); err != nil {
		c.o.Log.Warn("old copies of edited files cannot be removed", "dir", c.o.Dir, "error", err)
	}
	keptIn := c.state.Path(c.name)
	c.name, c.kept, c.files = "", nil, nil
	if len(stay) > 0 {
		c.o.Log.Warn("edited or open files were replaced or removed, the old ones are kept", "dir", c.o.Dir, "kept_in", keptIn,
			"files", len(stay), "first", slices.Min(stay))
		c.board.set(func(st *Status) { st.Replaced = keptIn })
	}
}

// isNeeded reports whether a file has left its path, and its copy has something that the store lacks, or may still get that.
func (c *editCopies) isNeeded(path string, f editCopy) bool {
	if now, err := c.treeOf(f).Lstat(path); err == nil && fsys.SameFile(now, f.was) {
		return false
	}
	if f.edited || isOpenIn(c.kept, path) {
		return true
	}
	saved, err := c.kept.Lstat(path)
	return err != nil || saved.Size() != f.was.Size() || !saved.ModTime().Equal(f.was.ModTime())
}

// dropOldest leaves maxEditCopies of each path, and any older one that a program still writes to.
func (c *editCopies) dropOldest(state fsys.Dir) (err error) {
	count := map[string]int{}
	for _, name := range slices.Backward(c.state.Edits()) {
		dir, failed := tree.OpenDir(state, name)
		if failed != nil {
			return errors.Join(err, failed)
		}
		kept, empty := tree.Of(dir), true
		failed = kept.Walk(".", func(path string) error {
			count[path]++
			if count[path] > maxEditCopies && !isOpenIn(kept, path) {
				return kept.Remove(path)
			}
			empty = false
			return nil
		})
		kept.Close()
		if failed == nil && empty {
			failed = state.RemoveAll(name)
		}
		err = errors.Join(err, failed)
	}
	return err
}
