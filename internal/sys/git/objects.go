package git

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v6"
	"github.com/go-git/go-billy/v6/osfs"
	"github.com/go-git/go-git/v6/plumbing"
	"github.com/go-git/go-git/v6/plumbing/cache"
	"github.com/go-git/go-git/v6/plumbing/filemode"
	"github.com/go-git/go-git/v6/storage/filesystem"
	"github.com/go-git/go-git/v6/storage/filesystem/dotgit"
)

const (
	maxObjectBytes = 64 << 20 // of a commit, a tree, or a file whose line ends are compared
	cacheBytes     = 8 << 20  // of the objects that stay in memory, as the bases of deltas
)

// errMissing is the error for an object that the repository lacks, as shallow and partial clones do.
var errMissing = plumbing.ErrObjectNotFound

// openStores opens the repository's directory of objects, and its alternates.
func (in *Checkout) openStores() (stores []*filesystem.ObjectStorage) {
	recent := cache.NewObjectLRU(cacheBytes)
	var seen []string
	var add func(dir string, depth int)
	add = func(dir string, depth int) {
		if depth > maxNesting || slices.Contains(seen, dir) {
			return
		}
		seen = append(seen, dir)
		layout := dotgit.NewWithOptions(objectDir{osfs.New(dir)}, dotgit.Options{ObjectFormat: in.format, ReadReverseIndex: true})
		options := filesystem.Options{ObjectFormat: in.format, LargeObjectThreshold: maxObjectBytes}
		stores = append(stores, filesystem.NewObjectStorageWithOptions(layout, recent, options))

		alternates, _ := readRegular(filepath.Join(dir, "info", "alternates")) // most repositories have none
		for line := range strings.Lines(string(alternates)) {
			line = strings.TrimSpace(line)
			if line != "" && line[0] != '#' {
				add(from(dir, line), depth+1)
			}
		}
	}
	add(filepath.Join(in.commonDir, "objects"), 0)
	return stores
}

// objectDir shows go-git one directory of objects, under the name "objects". It follows links and refuses pipes. It hides the list of
// alternates, because go-git misreads relative names there, and does not notice loops.
type objectDir struct{ billy.Filesystem }

func (d objectDir) onDisk(name string) string {
	return filepath.Join(d.Root(), strings.TrimPrefix(name, "objects"))
}

func (d objectDir) Stat(name string) (fs.FileInfo, error)      { return os.Stat(d.onDisk(name)) }
func (d objectDir) ReadDir(name string) ([]fs.DirEntry, error) { return os.ReadDir(d.onDisk(name)) }

func (d objectDir) Open(name string) (billy.File, error) {
	if name == "objects/info/alternates" {
		return nil, fs.ErrNotExist
	}
	f, err := openRegular(d.onDisk(name))
	if err != nil {
		return nil, err
	}
	return f, nil
}

// object returns the content of a commit, a tree or a file.
func (in *Checkout) object(kind plumbing.ObjectType, id plumbing.Hash) ([]byte, error) {
	for _, store := range in.stores() {
		content, err := readObject(store, kind, id)
		if errors.Is(err, errMissing) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("read the %s %s in %s: %w", kind, id, in.commonDir, err)
		}
		return content, nil
	}
	return nil, fmt.Errorf("read the %s %s in %s: %w", kind, id, in.commonDir, errMissing)
}

func readObject(store *filesystem.ObjectStorage, kind plumbing.ObjectType, id plumbing.Hash) ([]byte, error) {
	o, err := store.EncodedObject(kind, id)
	if err != nil {
		return nil, err
	}
	if o.Size() > maxObjectBytes {
		return nil, fmt.Errorf("it has more than %d bytes", maxObjectBytes)
	}
	r, err := o.Reader()
	if err != nil {
		return nil, err
	}
	defer r.Close() //nolint:errcheck // read only
	return io.ReadAll(io.LimitReader(r, maxObjectBytes))
}

// treeEntry is a file, a directory or a submodule of a commit.
type treeEntry struct {
	name string
	mode filemode.FileMode
	id   plumbing.Hash
}

// tree returns the entries of a directory of a commit. Each is stored as "MODE NAME", a zero byte, and the bytes of its ID.
func (in *Checkout) tree(id plumbing.Hash) ([]treeEntry, error) {
	list, seen := in.trees[id]
	if seen {
		return list, nil
	}
	rest, err := in.object(plumbing.TreeObject, id)
	if err != nil {
		return nil, err
	}
	for len(rest) > 0 {
		head, tail, _ := bytes.Cut(rest, []byte{0})
		octal, name, _ := strings.Cut(string(head), " ")
		mode, err := filemode.New(octal)
		if err != nil || len(tail) < id.Size() {
			return nil, fmt.Errorf("the tree %s in %s is damaged", id, in.commonDir)
		}
		e := treeEntry{name: name, mode: mode}
		e.id, _ = plumbing.FromBytes(tail[:id.Size()]) // the size is that of an ID
		list = append(list, e)
		rest = tail[id.Size():]
	}
	in.trees[id] = list
	return list, nil
}

// maxDepth is git's default limit on the depth of a tree.
const maxDepth = 4096

// walkTree calls fn for everything at and below an entry but directories. The names that it passes begin with that of the entry.
func (in *Checkout) walkTree(e treeEntry, fn func(treeEntry)) error {
	if e.mode != filemode.Dir {
		fn(e)
		return nil
	}
	if strings.Count(e.name, "/") > maxDepth {
		return fmt.Errorf("a tree in %s has more than %d levels", in.commonDir, maxDepth)
	}
	list, err := in.tree(e.id)
	if err != nil {
		return err
	}
	for _, child := range list {
		child.name = filepath.Join(e.name, child.name)
		if err := in.walkTree(child, fn); err != nil {
			return err
		}
	}
	return nil
}
