package savepoint

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// Root is a directory in which a mirror changes files.
type Root struct {
	Dir  string `json:"root"`
	File string `json:"file,omitempty"` // see mirror.Options.File
}

// Open returns an empty tree for a directory that does not exist.
func (r Root) Open() (*tree.Tree, error) {
	dir, err := fsys.SharedOS(r.File).OpenDir(r.Dir)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) {
		return tree.Of(nil), nil
	}
	return tree.Of(dir), err
}

// kind says what a path was.
type kind string

const (
	nothing   kind = ""
	file      kind = "file" // or a link, or anything else that is no directory
	copied    kind = "copy" // a file that is written in place, so that a hard link would change with it
	directory kind = "dir"
	edited    kind = "edited" // since; it stays as it is
	filled    kind = "filled" // nothing, but it has become a root with files, which Restore leaves
	// The roots have the path ".". Own names in the first, and all names in the second, did not exist unless they have an entry.
	mirrorRoot kind = "mirror"
	stateRoot  kind = "state"
)

// entry is a line of the log.
type entry struct {
	Root
	Path  string `json:"path"`
	Kind  kind   `json:"kind,omitempty"`
	Saved string `json:"saved,omitempty"` // its name in files

	Inode    uint64      `json:"inode,omitempty"` // with Modified, it recognises a file that was never replaced
	Modified int64       `json:"modified,omitempty"`
	Mode     fs.FileMode `json:"mode,omitempty"`
	UID      int         `json:"uid,omitempty"`
	GID      int         `json:"gid,omitempty"`

	Extras *fsys.Extras `json:"extras,omitempty"` // of a directory; nil: unknown
}

// key sorts a directory before what is in it. The roots of a directory and of one file there have different keys, which no path has.
func (e entry) key() string {
	if e.Path == "." && e.File != "" {
		return e.Dir + "/./"
	}
	if e.Path == "." {
		return e.Dir + "/"
	}
	return filepath.Join(e.Dir, fsys.SharedOS(e.File).NameOnDisk(e.Path))
}

func isOwn(name string) bool { return strings.HasPrefix(name, layout.OwnPrefix+"-") }

func (p *Point) add(e entry) {
	p.entries[e.key()], p.pending = e, append(p.pending, e)
}

// keepState keeps everything in the state directory.
func (p *Point) keepState(stateDir string) error {
	r := Root{Dir: stateDir}
	t, err := r.Open()
	if err != nil {
		return err
	}
	defer t.Close()
	names, err := t.Root.Entries()
	for _, e := range names {
		switch {
		case strings.HasPrefix(e.Name(), name):
		case e.Type().IsRegular():
			saved := layout.RandomHex(8)
			err = errors.Join(err, t.CopyTo(e.Name(), p.files.Root, saved, true))
			p.add(entry{Root: r, Path: e.Name(), Kind: copied, Saved: saved})
		default:
			err = errors.Join(err, p.keepAll(r, t, e.Name()))
		}
	}
	p.add(entry{Root: r, Path: ".", Kind: stateRoot})
	return errors.Join(err, p.flush())
}

// Keep must be called before a mirror changes anything in its root, and again before it changes these paths. The first call keeps the
// mirror's own entries, such as its marker and its generations. A path that is kept already costs no I/O.
//
// A root that the mirror makes outlives Restore, as do its parents; see RemoveDirs.
func (p *Point) Keep(r Root, paths []string) error {
	t, err := r.Open()
	if err != nil {
		return err
	}
	defer t.Close()
	if err := p.keepRoot(r, t); err != nil {
		return err
	}
	if e, known := p.entries[r.Dir]; known && e.Kind == nothing && len(paths) > 0 {
		e.Kind = filled
		p.add(e)
	}
	for _, path := range paths {
		if _, err := p.keep(r, t, path); err != nil {
			return err
		}
	}
	return p.flush()
}

// KeepAbsence has Restore remove a root that is missing now, unless Keep gets paths in it. It is for a root that may stand in the place
// of a file.
func (p *Point) KeepAbsence(r Root) error {
	e := entry{Dir: filepath.Dir(r.Dir), Path: filepath.Base(r.Dir)}
	_, known := p.entries[e.key()]
	if _, err := (fsys.OS{}).Lstat(r.Dir); !known && errors.Is(err, fs.ErrNotExist) {
		p.add(e)
	}
	return p.flush()
}

// HasRoot reports whether Keep has been called for a root.
func (p *Point) HasRoot(r Root) bool { return p.entries[entry{Root: r, Path: "."}.key()].Root == r }

func (p *Point) keepRoot(r Root, t *tree.Tree) error {
	top := entry{Root: r, Path: ".", Kind: mirrorRoot}
	if _, known := p.entries[top.key()]; known {
		return nil
	}
	var names []fs.DirEntry
	var err error
	if t.Root != nil {
		names, err = t.Root.Entries()
	}
	for _, e := range names {
		if isOwn(e.Name()) {
			err = errors.Join(err, p.keepAll(r, t, e.Name()))
		}
	}
	if err == nil {
		p.add(top)
	}
	return err
}

// keepAll keeps a path with all that is below it.
func (p *Point) keepAll(r Root, t *tree.Tree, path string) error {
	was, err := p.keep(r, t, path)
	if err != nil || was != directory {
		return err
	}
	dir, err := t.Open(path)
	if err != nil {
		return err
	}
	names, err := dir.Entries()
	for _, e := range names {
		err = errors.Join(err, p.keepAll(r, t, layout.Join(path, e.Name())))
	}
	return err
}

// keep keeps a path and the directories above it, and returns what it was. Below anything but a directory there was nothing, whatever a
// mirror has made of it since.
func (p *Point) keep(r Root, t *tree.Tree, path string) (kind, error) {
	e := entry{Root: r, Path: path}
	if known, ok := p.entries[e.key()]; ok {
		return known.Kind, nil
	}
	if parent := layout.Parent(path); parent != "." {
		above, err := p.keep(r, t, parent)
		if err != nil {
			return nothing, err
		}
		if above != directory {
			p.add(e)
			return nothing, nil
		}
	}
	info, err := t.Lstat(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil && !fsys.AffectsAll(err): // the mirror cannot reach it either, and reports that
		return nothing, nil
	case err != nil:
		return nothing, err
	case info.IsDir():
		owner := info.Sys().(*syscall.Stat_t)
		e.Kind, e.Mode, e.UID, e.GID = directory, fsys.DirModeOf(info), int(owner.Uid), int(owner.Gid)
		if dir, err := t.Open(path); err == nil {
			e.Extras = new(fsys.ExtrasOf(dir))
		}
	default:
		e.Kind, e.Saved, e.Inode, e.Modified = file, layout.RandomHex(8), fsys.Inode(info), info.ModTime().UnixNano()
		if err := t.Save(path, p.files, e.Saved); err != nil {
			return nothing, err
		}
	}
	p.add(e)
	return e.Kind, nil
}
