package git

import (
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v6/plumbing"
	"github.com/go-git/go-git/v6/plumbing/filemode"
	"github.com/go-git/go-git/v6/plumbing/format/index"
)

// Edited reports whether a file or directory differs from the commit that is checked out, as `git status` would: by an edit, staged or
// not, or by a new file that git does not ignore. It is false outside of a checkout. It runs no filter, so a file that Git LFS or
// git-crypt has converted counts as edited if it was touched since git last looked at it.
func (c *Checkouts) Edited(name string) (bool, error) {
	in, name := c.Find(name)
	if in == nil {
		return false, nil
	}
	all, err := in.index()
	if err != nil {
		return false, err
	}
	tracked := all.within(name)
	if staged, err := in.staged(name, tracked); staged || err != nil {
		return staged, err
	}
	for _, e := range tracked {
		if edited, err := c.entryEdited(in, e); edited || err != nil {
			return edited, err
		}
	}
	return in.hasNewFile(name, all)
}

// staged reports whether the entries of the index at and below a name differ from those of HEAD.
func (in *Checkout) staged(name string, tracked entries) (bool, error) {
	committed, found, err := in.committed(name)
	if err != nil || !found {
		return len(tracked) > 0, err
	}
	count, differs := 0, false
	err = in.walkTree(committed, func(file treeEntry) {
		count++
		e := tracked.find(file.name)
		differs = differs || e == nil || e.Mode != file.mode || !e.Hash.Equal(file.id)
	})
	return differs || count != len(tracked), err
}

// committed returns what HEAD has under a name.
func (in *Checkout) committed(name string) (e treeEntry, found bool, err error) {
	head, err := in.head()
	if err != nil || head.ID == "" {
		return e, false, err
	}
	e = treeEntry{mode: filemode.Dir, id: head.tree}
	for part := range strings.SplitSeq(name, "/") {
		if part == "." {
			continue
		}
		if e.mode != filemode.Dir {
			return e, false, nil
		}
		list, err := in.tree(e.id)
		at := slices.IndexFunc(list, func(e treeEntry) bool { return e.name == part })
		if at < 0 {
			return e, false, err
		}
		e = list[at]
	}
	e.name = name
	return e, true, nil
}

// entryEdited reports whether the working tree differs from one entry of the index.
func (c *Checkouts) entryEdited(in *Checkout, e *index.Entry) (bool, error) {
	onDisk := filepath.Join(in.top, e.Name)
	info, err := os.Lstat(onDisk)
	switch {
	case isAbsent(err):
		return !e.SkipWorktree, nil
	case err != nil:
		return false, err
	case e.Mode == filemode.Submodule:
		return c.submoduleEdited(onDisk, e.Hash)
	case e.Mode == filemode.Symlink && info.Mode().Type() == fs.ModeSymlink:
		target, err := os.Readlink(onDisk)
		return !in.isBlob(e.Hash, []byte(target)), err
	case !info.Mode().IsRegular():
		return true, nil
	case in.untouched(e, info):
		return false, nil
	}
	content, err := readRegular(onDisk)
	return !in.isBlob(e.Hash, content) && !in.isBlob(e.Hash, withoutCR(content)), err
}

func (c *Checkouts) submoduleEdited(dir string, want plumbing.Hash) (bool, error) {
	sub := c.around(dir)
	if sub.top != dir { // it was never fetched
		return false, nil
	}
	head, err := sub.head()
	if err != nil || head.ID != ID(want.String()) {
		return true, err
	}
	return c.Edited(dir)
}

// untouched reports whether a file is as git last saw it. Times are coarse, so a file that is as new as the index proves nothing.
func (in *Checkout) untouched(e *index.Entry, info fs.FileInfo) bool {
	return uint32(info.Size()) == e.Size && info.ModTime().Equal(e.ModifiedAt) && e.ModifiedAt.Before(in.indexed)
}

// isBlob reports whether an ID is that of a file's content.
func (in *Checkout) isBlob(id plumbing.Hash, content []byte) bool {
	sum, err := plumbing.FromObjectFormat(in.format).Compute(plumbing.BlobObject, content)
	return err == nil && sum.Equal(id)
}

// hasNewFile reports whether there is a file at or below a name that git neither tracks nor ignores.
func (in *Checkout) hasNewFile(name string, tracked entries) (found bool, err error) {
	err = filepath.WalkDir(filepath.Join(in.top, name), func(onDisk string, d fs.DirEntry, err error) error {
		name, _ := filepath.Rel(in.top, onDisk) // both are absolute
		known := err != nil || filepath.Base(name) == ".git" || tracked.find(name) != nil || in.matchesIgnore(name, d.IsDir())
		switch {
		case known && d != nil && d.IsDir():
			return fs.SkipDir
		case known, d.IsDir():
			return nil
		}
		found = true
		return fs.SkipAll
	})
	return found, err
}
