package check

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/launcher"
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
	Pending   []string        // the files that the journal does not have in this version: those of View.Put, and those that are taken over
	EmptyDirs []string        // that stay
	Files     int             // at least the number of files after the change
	Bytes     func() int64    // returns at least their size
}

func (c *Change) isSmall() bool { return c.Files <= smallFiles && c.Bytes() <= smallBytes }

// copyName is the name of the copy in the directory that stands for the parent of the mirror's.
const copyName = "files"

// fill makes the copy, and lets s.staged lead to it.
func (s *scratch) fill(c *Change) error {
	fits := c.Bytes()+int64(c.Files)*pageSize <= maxInMemory
	if fits && s.copyTo(s.small(), c) == nil {
		return nil
	}
	return asNoRoom(s.copyTo(s.large, c))
}

// copyTo leaves nothing after an error.
func (s *scratch) copyTo(top string, c *Change) (err error) {
	defer func() {
		if err != nil {
			s.lent.close()
			s.lent = nil
			_ = os.RemoveAll(top) // scratch.remove tries again
		}
	}()
	if err := os.Mkdir(top, 0o700); err != nil { // others get in when all is done
		return err
	}
	above, err := imitateParents(c.View.Dir, top)
	if err != nil {
		return err
	}
	var mount unix.Statfs_t
	if err := unix.Statfs(top, &mount); err != nil {
		return err
	}
	cp := copier{change: c, noExec: top != s.large && mount.Flags&unix.ST_NOEXEC != 0, work: s.work}
	files := filepath.Join(above, copyName)
	if s.spare != nil && top != s.large && isWorthKeeping(c, &mount) {
		s.lent, err = s.spare.lend(&cp, files)
	} else {
		err = cp.copyAll(files)
	}
	if err != nil {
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
	model, err := os.OpenFile(parent, unix.O_PATH, 0) // this user may not be allowed to list it
	if err != nil {
		return err
	}
	defer model.Close() //nolint:errcheck // it only names a place
	access, err := launcher.AccessOf(fd(model))
	if err != nil {
		return err
	}
	if err := os.Mkdir(at, 0o700); err != nil {
		return err
	}
	made, err := os.Open(at)
	if err != nil {
		return err
	}
	return errors.Join(access.Give(fd(made)), made.Close())
}

func fd(f *os.File) int { return int(f.Fd()) }
