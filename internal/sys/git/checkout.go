// Package git says what git knows of a file, from the index of its checkout. It follows worktrees and submodules, and does not
// need the program git. Every call may block on the disk.
package git

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	gitmode "github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/plumbing/format/index"
)

// Status is what git knows of a file.
type Status uint8

// The statuses.
const (
	Untracked  Status = iota // also outside of any checkout
	Unknown                  // its checkout has an index that cannot be read whole, as with SHA-256 or core.splitIndex
	Plain                    // tracked, and not executable
	Executable               // tracked, and executable
)

// Tracked reports whether the file is known to be in the index.
func (s Status) Tracked() bool { return s == Plain || s == Executable }

// Checkouts remembers the indexes that it has read. The zero value is ready. It is not safe for concurrent use.
type Checkouts struct {
	byDir map[string]*checkout // by absolute name without links; nil: the directory is in no checkout
}

type checkout struct {
	top    string
	files  map[string]Status // by name below top
	others Status            // of the files that it does not list
}

// Status returns the status of a file, or of the file that a link leads to.
func (c *Checkouts) Status(name string) Status {
	if !filepath.IsAbs(name) {
		working, _ := os.Getwd()    // without it, the name is not found below
		name = working + "/" + name // filepath.Abs would apply .. before the links
	}
	name, err := filepath.EvalSymlinks(name)
	if err != nil { // reading the file reports it
		return Untracked
	}
	in := c.around(filepath.Dir(name))
	if in == nil {
		return Untracked
	}
	relative, _ := filepath.Rel(in.top, name) // both are absolute
	if status, listed := in.files[relative]; listed {
		return status
	}
	return in.others
}

// around returns the nearest checkout at or above a directory, or nil.
func (c *Checkouts) around(dir string) *checkout {
	in, seen := c.byDir[dir]
	if seen {
		return in
	}
	if _, err := os.Lstat(filepath.Join(dir, ".git")); err == nil {
		in = open(dir)
	} else if dir != "/" {
		in = c.around(filepath.Dir(dir))
	}
	if c.byDir == nil {
		c.byDir = map[string]*checkout{}
	}
	c.byDir[dir] = in
	return in
}

func open(top string) *checkout {
	in := &checkout{top: top, files: map[string]Status{}}
	entries, err := readIndex(filepath.Join(gitDir(top), "index"))
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // a repository has no index before its first file
		in.others = Unknown
	}
	for _, e := range entries {
		in.files[e.Name] = Plain
		if e.Mode == gitmode.Executable {
			in.files[e.Name] = Executable
		}
	}
	return in
}

// gitDir returns the directory that has the index of a checkout. In a worktree or a submodule, .git is a file that names it.
func gitDir(top string) string {
	dir := filepath.Join(top, ".git")
	text, _ := readRegular(dir) // it fails for a directory
	named, found := strings.CutPrefix(strings.TrimSpace(string(text)), "gitdir: ")
	switch {
	case !found:
		return dir
	case filepath.IsAbs(named):
		return named
	}
	return filepath.Join(top, named)
}

// readIndex returns the entries of an index. With an error, they are those that it could read.
func readIndex(name string) ([]*index.Entry, error) {
	data, err := readRegular(name)
	if err != nil {
		return nil, err
	}
	var decoded index.Index
	err = index.NewDecoder(bytes.NewReader(data)).Decode(&decoded)
	var noChecksum [20]byte // as index.skipHash and feature.manyFiles write it
	if errors.Is(err, index.ErrInvalidChecksum) && bytes.HasSuffix(data, noChecksum[:]) {
		err = nil
	}
	return decoded.Entries, err
}

// readRegular is os.ReadFile that does not block on a pipe.
func readRegular(name string) ([]byte, error) {
	info, err := os.Stat(name)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() {
		return nil, fs.ErrInvalid
	}
	return os.ReadFile(name)
}
