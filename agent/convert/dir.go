package convert

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"syncagent/internal/filter"
	"syncagent/internal/sys/git"
	"syncagent/internal/sys/ioerr"
)

// Dir is an open directory whose files are values.
type Dir struct {
	tree
	name   string
	within *filter.Filter

	git      *git.Checkouts // nil: git is not asked
	asCommit bool
}

// OpenDir opens a directory. With follow, its symbolic links are followed, wherever they lead.
func OpenDir(name string, follow bool) (Dir, error) {
	if follow {
		return Dir{tree: followed(name), name: name, within: &filter.Filter{}}, nil
	}
	root, err := os.OpenRoot(name)
	return Dir{tree: root, name: name, within: &filter.Filter{}}, err
}

// Within returns the part of the directory that a filter selects. The rest is not opened.
func (d Dir) Within(f *filter.Filter) Dir {
	d.within = f
	return d
}

// Read calls fn for every file at and below the directory, depth first, names ascending.
func (d Dir) Read(fn func(*Value) error) error {
	return d.readSome(func(string) bool { return true }, fn)
}

// ReadLargeFirst is Read, but begins with the files that have more than so many bytes. A file whose size changes still comes once.
func (d Dir) ReadLargeFirst(size int64, fn func(*Value) error) error {
	large := map[string]bool{}
	err := d.readSome(func(name string) bool {
		info, err := d.Lstat(name) // the second walk reports an error
		if err == nil && info.Mode().IsRegular() && info.Size() > size {
			large[name] = true
		}
		return large[name]
	}, fn)
	if err != nil {
		return err
	}
	return d.readSome(func(name string) bool { return !large[name] }, fn)
}

func (d Dir) readSome(takes func(name string) bool, fn func(*Value) error) error {
	var in parent // the files of one directory come together
	return d.walk(func(name string, err error) error {
		if !takes(name) {
			return nil
		}
		if err != nil {
			return fn(&Value{Name: name, File: fs.ModeIrregular, LeftOut: err})
		}
		if path.Dir(name) != in.dir {
			in = d.parentOf(name)
		}
		return d.file(name, in, func(v *Value) error {
			v.Shelter = in.shelter
			v.Exported = v.Shelter.Export
			return fn(v)
		})
	})
}

// parent is what the files of one directory have in common.
type parent struct {
	dir      string
	shelter  Shelter
	expiries ExpiryLists
	unlisted error // why the expiries are unknown
}

// parentOf returns the directory of a file.
func (d Dir) parentOf(name string) parent {
	p := parent{dir: path.Dir(name), shelter: d.Shelter(name)}
	p.expiries, p.unlisted = expiriesIn(d, p.dir)
	return p
}

// Shelter returns the Value.Shelter of a file. A directory that has vanished counts as private.
func (d Dir) Shelter(name string) Shelter {
	return shelterOf(name, func(dir string) fs.FileMode {
		info, err := d.Lstat(dir)
		if err != nil {
			return 0
		}
		return info.Mode()
	})
}

// Names is Read without opening any file, so the values have neither content nor permission bits.
func (d Dir) Names(fn func(*Value) error) error {
	return d.walk(func(name string, err error) error {
		return fn(&Value{Name: name, File: fs.ModeIrregular, LeftOut: err})
	})
}

// Count returns how many files Read will find.
func (d Dir) Count() (n int) {
	_ = d.walk(func(string, error) error { n++; return nil }) // Read returns the errors
	return n
}

// File calls fn for one file.
func (d Dir) File(name string, fn func(*Value) error) error {
	return d.file(name, d.parentOf(name), fn)
}

func (d Dir) file(name string, in parent, fn func(*Value) error) error {
	if in.unlisted != nil {
		return fn(&Value{Name: name, File: fs.ModeIrregular, LeftOut: in.unlisted})
	}
	f, info, err := openRegular(d, name)
	if err != nil {
		return fn(&Value{Name: name, File: fs.ModeIrregular, LeftOut: err})
	}
	defer f.Close() //nolint:errcheck // read only
	v := &Value{Name: name, File: FileMode(info.Mode()), Content: f, OnDisk: d.name + "/" + name}
	v.Encrypted = IsEncrypted(io.NewSectionReader(f, 0, info.Size()))
	v.setExpiry(recordedExpiry(f))
	in.expiries.apply(v)
	return fn(v)
}

// tree is a directory to read. An os.Root never leads out of it, even if a directory is replaced by a link meanwhile.
type tree interface {
	io.Closer
	OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error)
	Lstat(name string) (fs.FileInfo, error)
}

// followed is the name of a directory whose symbolic links are followed, wherever they lead.
type followed string

func (d followed) OpenFile(name string, flag int, perm fs.FileMode) (*os.File, error) {
	return os.OpenFile(filepath.Join(string(d), name), flag, perm)
}
func (d followed) Lstat(name string) (fs.FileInfo, error) {
	return os.Stat(filepath.Join(string(d), name))
}
func (followed) Close() error { return nil }

// openRegular opens a file that must still be regular. If a pipe took its place, O_NONBLOCK keeps the open from blocking.
func openRegular(t tree, name string) (*os.File, fs.FileInfo, error) {
	before, err := t.Lstat(name)
	if err != nil {
		return nil, nil, ioerr.Reason(err)
	}
	f, err := t.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, nil, ioerr.Reason(err)
	}
	info, err := f.Stat()
	if err == nil && (!os.SameFile(before, info) || !info.Mode().IsRegular()) {
		err = errors.New("it changed while it was read")
	}
	if err != nil {
		return nil, nil, errors.Join(ioerr.Reason(err), f.Close())
	}
	return f, info, nil
}
