package check

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/safepath"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/launcher"
	"syncagent/sync/mirror/internal/layout"
)

// errNoExec: hardened hosts run no programs from /dev/shm, and the check may want to run a mirrored script.
var errNoExec = errors.New("the mount runs no programs")

// copier makes one copy, or completes it. Files cost it a few system calls each, relative to their open directories. Package os would
// make several times as many, and a mirror may have thousands of files.
type copier struct {
	change *Change
	noExec bool // the copy's mount runs no programs
	work   *stall.Timer

	from, to cursor
	has      contents      // of to
	began    unix.Timespec // by the clock of the file systems
	buffer   []byte
}

// copyAll makes the copy in a new directory.
func (cp *copier) copyAll(dir string) error {
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	to, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer to.Close() //nolint:errcheck // nothing in it has to last
	_, err = cp.complete(to, contents{})
	return err
}

// complete makes a directory the copy, and returns its contents then. Had is what an earlier copier has put there.
func (cp *copier) complete(to *os.Root, had contents) (contents, error) {
	from, err := safepath.OpenRoot(cp.change.View.Dir)
	if err != nil {
		return contents{}, err
	}
	defer from.Close() //nolint:errcheck // opened for reading
	cp.from, cp.to = cursor{root: from}, cursor{root: to}
	defer cp.from.close()
	defer cp.to.close()
	unchanged := cp.change.Unchanged()
	cp.has, cp.buffer = newContents(len(unchanged)), make([]byte, 64<<10)
	if err := unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &cp.began); err != nil {
		return contents{}, err
	}
	if had.dirs == nil {
		err = cp.imitate(".", ".")
	} else {
		err = cp.keepIntact(had, layout.NewSet(unchanged...))
	}
	if err != nil {
		return contents{}, err
	}
	return cp.has, cp.addMissing(unchanged)
}

func (cp *copier) addMissing(unchanged []string) (err error) {
	view := &cp.change.View
	for _, file := range slices.Sorted(maps.Keys(view.Put)) {
		if err := cp.file(file, path.Join(view.Next, view.Put[file]), time.Now()); err != nil {
			return err
		}
	}
	for _, file := range unchanged {
		if _, has := cp.has.files[file]; has {
			continue
		}
		err := cp.file(file, path.Join(view.Live, file), time.Time{})
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR) { // else somebody has removed it
			return err
		}
	}
	for _, empty := range cp.change.EmptyDirs {
		err = errors.Join(err, cp.dir(empty))
	}
	return err
}

// dir makes a directory and its parents, like the live ones, or like the staged ones if they are new.
func (cp *copier) dir(dir string) error {
	if _, has := cp.has.dirs[dir]; has {
		return nil
	}
	if err := cp.dir(layout.Parent(dir)); err != nil {
		return err
	}
	model := path.Join(cp.change.View.Live, dir)
	if info, err := cp.from.root.Lstat(model); err != nil || !info.IsDir() {
		model = path.Join(cp.change.View.Next, dir)
	}
	cp.has.dirs[dir] = dirCopy{}
	return errors.Join(cp.to.mkdir(dir), cp.imitate(dir, model))
}

// imitate gives a new directory the access to a model.
func (cp *copier) imitate(dir, model string) error {
	wanted, err := launcher.AccessOfDir(cp.from.root, model)
	if err != nil {
		return err
	}
	made, err := cp.to.open(dir, unix.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer unix.Close(made) //nolint:errcheck // opened for reading
	if err := wanted.Give(made); err != nil {
		return err
	}
	got, err := launcher.AccessOf(made)
	cp.has.dirs[dir] = dirCopy{source: wanted, copied: got}
	return err
}

// file copies the entry at source. The copy keeps its modification time, unless that is before earliest: make skips a file that is
// older than its target.
func (cp *copier) file(file, source string, earliest time.Time) error {
	cp.work.Step()
	status, err := cp.from.lstat(source)
	if err == nil {
		err = cp.dir(layout.Parent(file))
	}
	kind := status.Mode & unix.S_IFMT
	switch {
	case err != nil:
		return err
	case kind == unix.S_IFLNK: // a local edit
		target, err := cp.from.root.Readlink(source)
		return errors.Join(err, cp.to.root.Symlink(target, file))
	case kind != unix.S_IFREG:
		return nil
	case cp.noExec && status.Mode&0o111 != 0:
		return errNoExec
	}
	modified := status.Mtim
	if time.Unix(modified.Unix()).Before(earliest) {
		modified = unix.NsecToTimespec(earliest.UnixNano())
	}
	copied, err := cp.regular(file, source, modified)
	if err != nil {
		return &fs.PathError{Op: "copy", Path: file, Err: err}
	}
	cp.has.files[file] = fileCopy{source: settledStamp(&status, cp.began), copied: copied}
	return nil
}

// regular copies a regular file, and returns the stamp of the copy.
func (cp *copier) regular(file, source string, modified unix.Timespec) (_ stamp, err error) {
	from, err := cp.from.open(source, unix.O_RDONLY|unix.O_NONBLOCK)
	if err != nil {
		return stamp{}, err
	}
	defer unix.Close(from) //nolint:errcheck // opened for reading
	access, err := launcher.AccessOf(from)
	if err != nil {
		return stamp{}, err
	}
	to, err := cp.to.open(file, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL)
	if err != nil {
		return stamp{}, err
	}
	defer func() { err = errors.Join(err, unix.Close(to)) }()
	if err := transfer(to, from, cp.buffer); err != nil {
		return stamp{}, err
	}
	if err := errors.Join(cp.to.setModified(file, modified), access.Give(to)); err != nil {
		return stamp{}, err
	}
	var status unix.Stat_t
	err = unix.Fstat(to, &status)
	return stampOf(&status), err
}

// transfer copies the content of a file. A large one shares its blocks with the copy, if the file system can do that.
func transfer(to, from int, buffer []byte) error {
	for first := true; ; first = false {
		n, err := uninterrupted(func() (int, error) { return unix.Read(from, buffer) })
		if n == 0 || err != nil {
			return err
		}
		if first && n == len(buffer) && unix.IoctlFileClone(to, from) == nil {
			return nil
		}
		for rest := buffer[:n]; len(rest) > 0; rest = rest[n:] {
			n, err = uninterrupted(func() (int, error) { return unix.Write(to, rest) })
			if err != nil {
				return err
			}
		}
	}
}
