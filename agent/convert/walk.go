package convert

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"

	"syncagent/agent/api"
	"syncagent/internal/sys/git"
	"syncagent/internal/sys/ioerr"
)

// Limits of what a walk meets behind links to directories. Such links multiply: ten directories that link to each other have ten
// million paths.
const (
	maxLinkDepth   = 12        // links to directories on one path
	maxNestedLinks = 10_000    // further links to directories
	maxLinkedFiles = 1_000_000 // names of any kind
)

// UnlistedError is the reason why a directory was left out.
type UnlistedError struct{ error }

func (e UnlistedError) Unwrap() error { return e.error }

// walked is a directory on the way of a walk.
type walked struct {
	name   string
	parent *walked       // nil at the top
	isLink bool          // its name is a symbolic link
	links  int           // symbolic links on the way to it
	info   fs.FileInfo   // set when it is read
	part   *checkoutPart // nil: git has nothing to say about it
}

// walk calls fn for every selected regular file below a directory, depth first, names ascending, and with an error for everything that
// is neither file nor directory, cannot be read, or is a place (see Value.IsPlace). That need not be selected itself, since
// selected files may lie behind it.
func (d Dir) walk(fn func(name string, err error) error) error {
	dirs := []*walked{{name: "."}}
	var nestedLinks, linkedFiles int
	places := onceEach(fn)
	for len(dirs) > 0 {
		dir := dirs[len(dirs)-1]
		dirs = dirs[:len(dirs)-1]
		entries, err := dir.read(d)
		if err != nil && dir.parent == nil {
			return fmt.Errorf("read directory: %w", err)
		}
		if err != nil {
			if err := fn(dir.name, UnlistedError{ioerr.Reason(err)}); err != nil {
				return err
			}
			continue
		}
		if dir.links > maxLinkDepth {
			return errorf("the path %q leads through more than %d links to directories", dir.name, maxLinkDepth).
				WithHint("leave out some of the links with --exclude")
		}
		if dir.links > 0 {
			linkedFiles += len(entries)
		}
		if linkedFiles > maxLinkedFiles {
			return errorf("its links to directories lead to more than %d files, such as those in %q", maxLinkedFiles, dir.name).
				WithHint("leave out some of the links with --exclude")
		}
		if dir.beginsPart(entries) {
			dir.part, err = d.partAt(dir.name)
		}
		if err == nil {
			err = d.reportLacking(dir, entries, places)
		}
		if err != nil {
			return err
		}
		var below []*walked
		for _, e := range entries {
			name := path.Join(dir.name, e.Name())
			if d.within.SkipsDir(name) {
				continue
			}
			isLink := e.Type()&fs.ModeSymlink != 0
			kind, err := dir.kindOf(d, name, e.Type())
			if isLink && dir.links > 0 && kind.IsDir() {
				nestedLinks++
			}
			ignored := ""
			if isLink || !kind.IsDir() {
				ignored = dir.part.ignoredAt(d.within, git.File{Name: name, IsDir: kind.IsDir()})
			}
			switch {
			case ignored != "":
				if err := places(ignored, ErrIgnored); err != nil {
					return err
				}
				continue
			case nestedLinks > maxNestedLinks:
				return errorf("its links to directories lead to more than %d further ones, such as %q", maxNestedLinks, name).
					WithHint("leave out the directories that link to each other with --exclude")
			case err == nil && kind.IsDir():
				below = append(below, dir.child(name, isLink))
				continue
			case err == nil && !kind.IsRegular():
				err = Irregular(kind)
			case err == nil && !d.within.Takes(name):
				continue
			}
			if err := fn(name, err); err != nil {
				return err
			}
		}
		slices.Reverse(below)
		dirs = append(dirs, below...)
	}
	return nil
}

// reportLacking calls fn for the places where one directory of a walk shows that files may be missing.
func (d Dir) reportLacking(dir *walked, entries []fs.DirEntry, fn func(name string, why error) error) error {
	if dir.part != nil && dir.part.top == dir.name {
		for _, name := range dir.part.sparse {
			if err := fn(name, ErrSparse); err != nil {
				return err
			}
		}
	}
	for _, name := range d.missingSubmodules(dir, entries) {
		if name == "." {
			return api.Errorf("held", "the directory is %v", ErrSubmodule)
		}
		if d.within.SkipsDir(name) {
			continue
		}
		if err := fn(name, d.whyMissing(name)); err != nil {
			return err
		}
	}
	hasContent := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return !isLitter(e.Name()) })
	if hasContent || dir.parent == nil || dir.part.isLeftover(dir.name) {
		return nil
	}
	return fn(dir.name, ErrEmptyDir)
}

// onceEach returns fn, but passes on only the first reason for each name.
func onceEach(fn func(name string, why error) error) func(string, error) error {
	seen := map[string]bool{}
	return func(name string, why error) error {
		if seen[name] {
			return nil
		}
		seen[name] = true
		return fn(name, why)
	}
}

// child returns a directory in this one.
func (w *walked) child(name string, isLink bool) *walked {
	child := &walked{name: name, parent: w, isLink: isLink, links: w.links, part: w.part}
	if isLink {
		child.links++
	}
	return child
}

// kindOf returns the kind of a file in the directory, or of what a link leads to if the tree follows it.
func (w *walked) kindOf(t tree, name string, kind fs.FileMode) (fs.FileMode, error) {
	if kind&fs.ModeSymlink == 0 {
		return kind, nil
	}
	info, err := t.Lstat(name)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, errors.New("a symbolic link to nothing")
	}
	if err != nil {
		return 0, ioerr.Reason(err)
	}
	for above := w; above != nil; above = above.parent {
		if os.SameFile(above.info, info) {
			return fs.ModeDir, errors.New("a symbolic link to a directory that it is in")
		}
	}
	return info.Mode().Type(), nil
}

// read returns the entries of the directory, sorted.
func (w *walked) read(t tree) ([]fs.DirEntry, error) {
	d, err := t.OpenFile(w.name, os.O_RDONLY|syscall.O_DIRECTORY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer d.Close() //nolint:errcheck // read only
	w.info, err = d.Stat()
	if err != nil {
		return nil, err
	}
	entries, err := d.ReadDir(-1)
	slices.SortFunc(entries, func(a, b fs.DirEntry) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, err
}
