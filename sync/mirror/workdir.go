package mirror

import (
	"errors"
	"io/fs"

	"syncagent/sync/mirror/internal/displaced"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/tree"
)

// workdir is the open directory of a session, and belongs to the session's goroutine.
type workdir struct {
	// These never change after attach, so other parts use them directly.
	root *rootdir.Root // nil: a preview has found no directory
	top  *tree.Tree    // of the root
	ids  ids           // of new files

	// These change, and only the methods below use them.
	tree     *tree.Tree // of the files: top, or that of the live generation
	live     fsys.Dir   // the live generation; nil: none
	verified map[string]plan.Fingerprint
}

// attach takes a root into use. Verified has the files whose content is known.
func (d *workdir) attach(root *rootdir.Root, owner ids, verified map[string]plan.Fingerprint) {
	d.root, d.ids, d.verified = root, owner, verified
	d.top = tree.New(nil, owner.user, owner.group, verified)
	if root != nil {
		d.top.Root = root.Dir
		d.top.Published = root.Publishes
	}
	d.tree = d.top
}

// files returns the tree that has the mirrored files now. Do not keep it: a swap of generations closes it.
func (d *workdir) files() *tree.Tree { return d.tree }

// hasLive reports whether the files are in a generation. Only then may liveEntries and moveToRoot be called.
func (d *workdir) hasLive() bool { return d.live != nil }

func (d *workdir) liveEntries() ([]fs.DirEntry, error) { return d.live.Entries() }
func (d *workdir) moveToRoot(name string) error        { return d.live.Rename(name, d.root.Dir, name) }

// checkLive returns an error unless the open generation is still the directory of that name.
func (d *workdir) checkLive(generation string) error {
	if d.live == nil {
		return fs.ErrNotExist // the next session begins with an empty one
	}
	open, err := d.live.Stat()
	named, gone := d.root.Dir.Lstat(generation)
	err = errors.Join(err, gone)
	if err == nil && !fsys.SameFile(open, named) {
		return tree.ErrChanged
	}
	return err
}

// openLive sets d.tree to that of a generation, or of the root if the name is empty.
func (d *workdir) openLive(generation string) (err error) {
	d.closeLive()
	if generation == "" {
		d.tree = d.top
		return nil
	}
	d.live, err = openGeneration(d.root.Dir, generation)
	d.tree = tree.New(d.live, d.ids.user, d.ids.group, d.verified)
	return err
}

func (d *workdir) closeLive() {
	if d.live != nil {
		d.tree.Close()
		d.live = nil
	}
}

// forgetContent drops what is known about a file that is not the mirror's any more.
func (d *workdir) forgetContent(path string) { delete(d.verified, path) }

// observe sets i.OnDisk to what programs see at the path.
func (d *workdir) observe(i *plan.Item) error {
	err := d.tree.Observe(i)
	if !d.top.Published && i.HasWideMask() {
		i.OnDisk.AttrsOK = false
	}
	if d.live == nil || i.OnDisk.Kind == plan.Absent {
		return err
	}
	name := layout.First(i.Path)
	if _, gone := d.root.Dir.Lstat(name); gone == nil && !d.isLink(name) {
		i.OnDisk = plan.OnDisk{Kind: plan.Other} // somebody put something else in place of the link
	}
	return err
}

func (d *workdir) closeDirs() {
	d.top.CloseDirs()
	d.tree.CloseDirs()
}

// discard removes staged files that will not be used.
func (d *workdir) discard(files []staged) error {
	var err error
	for _, f := range files {
		err = errors.Join(err, d.top.Discard(f.temp))
	}
	return err
}

// isLink reports whether a symbolic link is one of ours.
func (d *workdir) isLink(name string) bool {
	to, err := d.root.Dir.Readlink(name)
	return err == nil && to == layout.LiveLink+"/"+name
}

// lookInto sets d.tree to a generation that the journal does not know yet, until back is called.
func (d *workdir) lookInto(generation fsys.Dir) (back func()) {
	d.tree = tree.New(generation, d.ids.user, d.ids.group, d.verified)
	return func() {
		d.tree.CloseDirs()
		d.tree = d.top
	}
}

func (d *workdir) trees() displaced.Trees { return displaced.Trees{Root: d.top, Own: d.tree} }
