package git

import (
	"bytes"
	"crypto"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v6/plumbing/filemode"
	"github.com/go-git/go-git/v6/plumbing/format/config"
	"github.com/go-git/go-git/v6/plumbing/format/index"
	"github.com/go-git/go-git/v6/plumbing/hash"
)

// Status is what git knows of a file.
type Status uint8

// The statuses.
const (
	Untracked  Status = iota // also outside of any checkout
	Unknown                  // the index of its checkout is damaged, or the caller may not read it
	Plain                    // tracked, and not executable
	Executable               // tracked, and executable
)

// Status returns the status of a file, or of the file that a link leads to.
func (c *Checkouts) Status(name string) Status {
	in, name := c.Find(name)
	if in == nil {
		return Untracked
	}
	tracked, err := in.index()
	e := tracked.find(name)
	switch {
	case err != nil:
		return Unknown
	case e == nil:
		return Untracked
	case e.Mode == filemode.Executable:
		return Executable
	}
	return Plain
}

// entries are the files and submodules of an index, sorted by name. A file with a merge conflict has several.
type entries []*index.Entry

func (all entries) search(name string) (int, bool) {
	return slices.BinarySearchFunc(all, name, func(e *index.Entry, name string) int { return strings.Compare(e.Name, name) })
}

// find returns the entry of a name, or nil.
func (all entries) find(name string) *index.Entry {
	if at, found := all.search(name); found {
		return all[at]
	}
	return nil
}

// within returns the entry of a file, or the entries below a directory.
func (all entries) within(name string) entries {
	if name == "." {
		return all
	}
	if e := all.find(name); e != nil {
		return entries{e}
	}
	first, _ := all.search(name + "/")
	end, _ := all.search(name + "0") // 0 follows / in ASCII
	return all[first:end]
}

func (in *Checkout) readIndex() (entries, error) {
	name := filepath.Join(in.gitDir, "index")
	info, err := os.Stat(name)
	if isAbsent(err) {
		return in.indexOfHead()
	}
	if err != nil {
		return nil, err
	}
	in.indexed = info.ModTime()
	data, err := readRegular(name)
	if err != nil {
		return nil, err
	}
	all, err := in.decodeIndex(data)
	if errors.Is(err, index.ErrUnknownExtension) { // go-git stops there, after it has read all entries
		if bytes.Contains(data, []byte(sparseExtension)) {
			all, err = in.expandSparse(all)
		} else {
			all, err = in.mergeShared(all, data)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return all.sorted(), nil
}

// indexOfHead stands in for an index that is missing, as before the first commit or in a partial copy of a checkout.
func (in *Checkout) indexOfHead() (all entries, err error) {
	top, found, err := in.committed(".")
	if found {
		err = in.walkTree(top, func(file treeEntry) {
			all = append(all, &index.Entry{Name: file.name, Mode: file.mode, Hash: file.id})
		})
	}
	return all.sorted(), err
}

func (all entries) sorted() entries {
	slices.SortStableFunc(all, func(a, b *index.Entry) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func (in *Checkout) decodeIndex(data []byte) (entries, error) {
	algorithm := crypto.SHA1
	if in.format == config.SHA256 {
		algorithm = crypto.SHA256
	}
	var decoded index.Index
	err := index.NewDecoder(bytes.NewReader(data), hash.New(algorithm)).Decode(&decoded)
	return decoded.Entries, err
}

// sparseExtension marks a sparse index, which has one entry for a whole directory that is not checked out. It is a name and a length.
const sparseExtension = "sdir\x00\x00\x00\x00"

// expandSparse replaces the directories of a sparse index with their files. If a partial clone lacks a tree, its directory stays.
func (in *Checkout) expandSparse(sparse entries) (all entries, err error) {
	for _, e := range sparse {
		if e.Mode != filemode.Dir {
			all = append(all, e)
			continue
		}
		e.Name = strings.TrimSuffix(e.Name, "/")
		err := in.walkTree(treeEntry{e.Name, e.Mode, e.Hash}, func(file treeEntry) {
			all = append(all, &index.Entry{Name: file.name, Mode: file.mode, Hash: file.id, SkipWorktree: true})
		})
		if errors.Is(err, errMissing) {
			all = append(all, e)
		} else if err != nil {
			return nil, err
		}
	}
	return all, nil
}
