package git

import (
	"iter"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v6/plumbing/filemode"
	"github.com/go-git/go-git/v6/plumbing/format/index"
)

// Directory is a directory of a checkout. The names of its methods are relative to it. It does not look into submodules.
type Directory struct {
	in      *Checkout
	name    string // in the repository
	tracked entries
}

// File is what git tracks under one name.
type File struct {
	Name    string
	IsDir   bool // it stands for files that this repository cannot list: a submodule, or a tree that a partial clone lacks
	Omitted bool // a sparse checkout has left it out of the working tree
}

// Directory returns what git knows of a directory, or nil if that is in no checkout. It fails if the index cannot be read, unless git
// ignores the whole directory.
func (c *Checkouts) Directory(name string) (*Directory, error) {
	in, name := c.Find(name)
	if in == nil {
		return nil, nil
	}
	all, err := in.index()
	if err != nil && !in.matchesIgnore(name, true) {
		return nil, err
	}
	return &Directory{in, name, all}, nil
}

// Omits reports whether a file or directory does not exist only because its checkout is sparse.
func (c *Checkouts) Omits(name string) bool {
	above, absent := nearestExisting(name)
	in, above := c.Find(above)
	if absent == "" || in == nil {
		return false
	}
	tracked, _ := in.index() // without it, the file is just missing
	return slices.ContainsFunc(tracked.within(filepath.Join(above, absent)), func(e *index.Entry) bool { return e.SkipWorktree })
}

// Files yields the tracked files at any depth, sorted by name.
func (d *Directory) Files() iter.Seq[File] {
	return func(yield func(File) bool) {
		for _, e := range d.tracked.within(d.name) {
			f := File{Name: strings.TrimPrefix(e.Name, d.name+"/"), IsDir: e.Mode == filemode.Submodule || e.Mode == filemode.Dir}
			f.Omitted = e.SkipWorktree && isMissing(filepath.Join(d.in.top, e.Name))
			if e.Name != d.name && !yield(f) {
				return
			}
		}
	}
}

// Tracks reports whether git tracks a file or a submodule at or below a name.
func (d *Directory) Tracks(name string) bool {
	return len(d.tracked.within(filepath.Join(d.name, name))) > 0
}

// Ignores reports whether git ignores a file, a link, or everything in a directory.
func (d *Directory) Ignores(name string, isDir bool) bool {
	return !d.Tracks(name) && d.in.matchesIgnore(filepath.Join(d.name, name), isDir)
}
