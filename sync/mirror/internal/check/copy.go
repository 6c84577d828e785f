package check

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/internal/sys/safepath"
	"syncagent/internal/sys/stall"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/sandbox"
)

// $SYNCAGENT_STAGED is a copy of all files as they are after a change. Through a hard link, the check could change a live file.
// The copy has the owners, modes and ACLs of the files, and of all directories up to the root. So exactly the same users can read it.

const (
	// A copy up to these limits takes milliseconds, so it is made for every check. A larger one is made only for a check that uses it.
	smallFiles = 256
	smallBytes = 4 << 20
	// maxInMemory is the size of the largest copy in /dev/shm. A larger one lies in the state directory.
	maxInMemory = 64 << 20
	// pageSize is what a file takes there at most, beyond its content.
	pageSize = 4 << 10
)

// Change is what a check judges before the directory has it.
type Change struct {
	View      sandbox.Spec
	Unchanged func() []string // returns the mirrored files that stay
	EmptyDirs []string        // that stay
	Files     int             // at least the number of files after the change
	Bytes     func() int64    // returns at least their size
}

func (c *Change) isSmall() bool { return c.Files <= smallFiles && c.Bytes() <= smallBytes }

// errNoExec: hardened hosts run no programs from /dev/shm, and the check may want to run a mirrored script.
var errNoExec = errors.New("the mount runs no programs")

// fill makes the copy, and lets s.staged lead to it.
func (s scratch) fill(c *Change, work *stall.Timer) error {
	fits := c.Bytes()+int64(c.Files)*pageSize <= maxInMemory
	if fits && s.copyTo(s.small(), c, work) == nil {
		return nil
	}
	return asNoRoom(s.copyTo(s.large, c, work))
}

// copyTo leaves nothing after an error.
func (s scratch) copyTo(top string, c *Change, work *stall.Timer) (err error) {
	defer func() {
		if err != nil {
			_ = os.RemoveAll(top) // RemoveScratches tries again
		}
	}()
	if err := os.Mkdir(top, 0o700); err != nil { // others get in when all is done
		return err
	}
	above, err := imitateParents(c.View.Dir, top)
	if err != nil {
		return err
	}
	if err := os.Mkdir(above+"/files", 0o700); err != nil {
		return err
	}
	var mount unix.Statfs_t
	noExec := top != s.large && unix.Statfs(top, &mount) == nil && mount.Flags&unix.ST_NOEXEC != 0
	cp := copier{view: &c.View, made: layout.NewSet("."), noExec: noExec, work: work}
	if err := cp.all(c, above+"/files"); err != nil {
		return err
	}
	return errors.Join(unix.Chmod(top, 0o711), s.lead(above))
}

// imitateParents repeats the directories above dir in top, and returns the last one.
func imitateParents(dir, top string) (above string, err error) {
	dir, err = filepath.EvalSymlinks(dir)
	if err != nil {
		return "", err
	}
	parent := "/"
	for name := range strings.FieldsFuncSeq(filepath.Dir(dir), func(r rune) bool { return r == '/' }) {
		parent = filepath.Join(parent, name)
		if err := imitateParent(parent, top+parent); err != nil {
			return "", err
		}
	}
	return filepath.Join(top, parent), nil
}

func imitateParent(parent, at string) error {
	if err := os.Mkdir(at, 0o700); err != nil {
		return err
	}
	model, err := os.OpenFile(parent, unix.O_PATH, 0) // this user may not be allowed to list it
	if err != nil {
		return err
	}
	made, err := os.Open(at)
	if err != nil {
		return errors.Join(err, model.Close())
	}
	return errors.Join(sandbox.Imitate(model, made), model.Close(), made.Close())
}

// copier makes one copy.
type copier struct {
	view     *sandbox.Spec
	from, to *os.Root
	made     layout.Set // directories
	noExec   bool       // the copy's mount runs no programs
	work     *stall.Timer
}

func (cp *copier) all(c *Change, dir string) (err error) {
	cp.from, err = safepath.OpenRoot(cp.view.Dir)
	if err != nil {
		return err
	}
	defer cp.from.Close() //nolint:errcheck // opened for reading
	cp.to, err = os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer cp.to.Close() //nolint:errcheck // nothing in it has to last
	if err := sandbox.ImitateDir(cp.from, ".", cp.to, "."); err != nil {
		return err
	}
	for file, temp := range cp.view.Put {
		if err := cp.file(file, path.Join(cp.view.Next, temp), time.Now()); err != nil {
			return err
		}
	}
	for _, file := range c.Unchanged() {
		err := cp.file(file, path.Join(cp.view.Live, file), time.Time{})
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ENOTDIR) { // else somebody has removed it
			return err
		}
	}
	for _, empty := range c.EmptyDirs {
		err = errors.Join(err, cp.dir(empty))
	}
	return err
}

// dir makes a directory and its parents, like the live ones, or like the staged ones if they are new.
func (cp *copier) dir(dir string) error {
	if cp.made[dir] {
		return nil
	}
	if err := cp.dir(layout.Parent(dir)); err != nil {
		return err
	}
	model := path.Join(cp.view.Live, dir)
	if info, err := cp.from.Lstat(model); err != nil || !info.IsDir() {
		model = path.Join(cp.view.Next, dir)
	}
	cp.made[dir] = true
	return errors.Join(cp.to.Mkdir(dir, 0o700), sandbox.ImitateDir(cp.from, model, cp.to, dir))
}

// file copies the entry at source. The copy keeps its modification time, unless that is before earliest: make skips a file that is
// older than its target.
func (cp *copier) file(file, source string, earliest time.Time) error {
	cp.work.Step()
	info, err := cp.from.Lstat(source)
	if err == nil {
		err = cp.dir(layout.Parent(file))
	}
	switch {
	case err != nil:
		return err
	case info.Mode()&fs.ModeSymlink != 0: // a local edit
		target, err := cp.from.Readlink(source)
		return errors.Join(err, cp.to.Symlink(target, file))
	case !info.Mode().IsRegular():
		return nil
	case cp.noExec && info.Mode()&0o111 != 0:
		return errNoExec
	}
	from, err := cp.from.OpenFile(source, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer from.Close() //nolint:errcheck // opened for reading
	to, err := cp.to.OpenFile(file, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(to, from)
	modified := info.ModTime()
	if modified.Before(earliest) {
		modified = earliest
	}
	return errors.Join(err, cp.to.Chtimes(file, time.Time{}, modified), sandbox.Imitate(from, to), to.Close())
}
