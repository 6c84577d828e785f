package git

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/go-git/go-git/v6/plumbing"
	"github.com/go-git/go-git/v6/plumbing/format/config"
	"github.com/go-git/go-git/v6/plumbing/format/gitignore"
	"github.com/go-git/go-git/v6/storage/filesystem"
)

// Checkouts finds checkouts, and remembers what it has read of them. The zero value is ready. It needs no Close: go-git closes its
// files once they are idle.
type Checkouts struct {
	byDir map[string]*Checkout // by absolute name without links; nil: the directory is in no checkout
}

// Checkout is a working tree with its repository. It reads each part when it is first needed, and does not notice later changes.
type Checkout struct {
	top       string // the working tree
	gitDir    string // has the index and HEAD
	commonDir string // has what all worktrees share
	config    *config.Config
	format    config.ObjectFormat

	userConfig func() *config.Config
	head       func() (Commit, error)
	index      func() (entries, error)
	indexed    time.Time // when the index was written; set by reading it
	stores     func() []*filesystem.ObjectStorage
	ignores    map[string]*gitignore.Scope // by directory below top
	trees      map[plumbing.Hash][]treeEntry
	behind     map[ID]bool // the results of isBehind
}

// Find returns the nearest checkout that has a file or directory, and its name there, such as "infra/deploy.yaml" or ".". It follows
// links. The checkout is nil if there is none, or if the file does not exist.
func (c *Checkouts) Find(name string) (in *Checkout, inRepository string) {
	name, err := resolve(name)
	if err != nil { // reading the file reports it
		return nil, ""
	}
	dir := name
	if info, err := os.Lstat(name); err != nil || !info.IsDir() {
		dir = filepath.Dir(name)
	}
	in = c.around(dir)
	if in == nil {
		return nil, ""
	}
	inRepository, _ = filepath.Rel(in.top, name) // both are absolute
	return in, inRepository
}

// resolve returns the absolute name of a file, without links.
func resolve(name string) (string, error) {
	if !filepath.IsAbs(name) {
		working, err := os.Getwd()
		if err != nil {
			return "", err
		}
		name = working + "/" + name // filepath.Abs would apply .. before the links
	}
	return filepath.EvalSymlinks(name)
}

// around returns the nearest checkout at or above a directory, or nil.
func (c *Checkouts) around(dir string) *Checkout {
	in, seen := c.byDir[dir]
	if seen {
		return in
	}
	in = open(dir)
	if in == nil && dir != "/" {
		in = c.around(filepath.Dir(dir))
	}
	if c.byDir == nil {
		c.byDir = map[string]*Checkout{}
	}
	c.byDir[dir] = in
	return in
}

// open returns the checkout whose top is a directory, or nil. As for git, a .git without HEAD is no repository. That is what remains
// in a copy of a worktree or a submodule.
func open(top string) *Checkout {
	gitDir := filepath.Join(top, ".git")
	if _, err := os.Lstat(gitDir); err != nil {
		return nil
	}
	if named, found := strings.CutPrefix(readLine(gitDir), "gitdir: "); found { // in a worktree or a submodule, .git is a file
		gitDir = from(top, named)
	}
	if _, err := os.Lstat(filepath.Join(gitDir, "HEAD")); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	in := &Checkout{
		top:       top,
		gitDir:    gitDir,
		commonDir: from(gitDir, readLine(filepath.Join(gitDir, "commondir"))),
		config:    config.New(),
		format:    config.SHA1,
		ignores:   map[string]*gitignore.Scope{},
		trees:     map[plumbing.Hash][]treeEntry{},
		behind:    map[ID]bool{},
	}
	readConfig(in.config, filepath.Join(in.commonDir, "config"), 0)
	readConfig(in.config, filepath.Join(in.gitDir, "config.worktree"), 0)
	if in.config.Section("extensions").Option("objectFormat") == string(config.SHA256) {
		in.format = config.SHA256
	}
	in.userConfig = sync.OnceValue(readUserConfig)
	in.head = sync.OnceValues(in.readHead)
	in.index = sync.OnceValues(in.readIndex)
	in.stores = sync.OnceValue(in.openStores)
	return in
}
