package check

import (
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"syncagent/sync/mirror/internal/layout"
)

const (
	// fewFiles are copied as quickly as a spare is kept.
	fewFiles = 32
	// spareFor is how long a copy waits for the next check. A mirror that seldom changes should not hold the memory.
	spareFor = time.Hour
	// spareShare is the part of /dev/shm that may be in use, by all programs, if a copy is to stay there.
	spareShare = 1.0 / 8
	// anyWrite are the events of everything but a read. A write through mmap changes no stamp on a tmpfs, but its file is closed.
	anyWrite = unix.IN_MODIFY | unix.IN_CLOSE_WRITE | unix.IN_ATTRIB | unix.IN_CREATE | unix.IN_DELETE | unix.IN_MOVE | unix.IN_MOVE_SELF
)

// Spare keeps the copy of a mirror's files from one check to the next, which then copies only the files that differ.
//
// Between checks, the copy lies in a private directory in memory, and has only versions that are live. The files of a change leave it
// when their check ends, and Forget removes a file before the mirror replaces or removes it. A copy in which the check has written is not
// kept. So an erased or expired value never outlasts its live file.
//
// What the next check sees does not depend on any of that: each file is first compared with the live one; see copier.keepIntact.
//
// It is safe for concurrent use.
type Spare struct {
	dir string

	mu     sync.Mutex
	kept   *keptCopy   // nil: there is none, or a check has it
	expiry *time.Timer // of kept
}

// keptCopy is a copy with the open directory above it. Both are used by their descriptors, since others can write to /dev/shm.
type keptCopy struct {
	above *os.File
	files *os.Root
	has   contents
}

func (k *keptCopy) close() {
	_ = errors.Join(k.above.Close(), k.files.Close()) // nothing in them has to last
}

// moveTo moves the copy into another directory, which must be private.
func (k *keptCopy) moveTo(dir string) error {
	above, err := os.Open(dir)
	if err != nil {
		return err
	}
	if err := unix.Renameat(fd(k.above), copyName, fd(above), copyName); err != nil {
		return errors.Join(err, above.Close())
	}
	k.above, above = above, k.above
	return above.Close()
}

func (k *keptCopy) remove(file string) error {
	delete(k.has.files, file)
	if err := k.files.Remove(file); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// NewSpare returns the spare of the mirror with a journal. It has no copy yet.
func NewSpare(journalPath string) *Spare { return &Spare{dir: spareOf(journalPath)} }

// isWorthKeeping reports whether the copy for a change, on a mount, may become a spare. A swap gives every file another stamp.
func isWorthKeeping(c *Change, mount *unix.Statfs_t) bool {
	return c.Files > fewFiles && c.View.Live == "" && mount.Type == unix.TMPFS_MAGIC
}

// Forget removes a file from the copy.
func (s *Spare) Forget(file string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.kept == nil {
		return
	}
	if _, has := s.kept.has.files[file]; has && s.kept.remove(file) != nil {
		s.drop()
	}
}

// Drop removes the copy.
func (s *Spare) Drop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.drop()
}

func (s *Spare) drop() {
	if s.kept == nil {
		return
	}
	s.kept.close()
	s.release()
}

// release gives up the copy, and removes its directory.
func (s *Spare) release() {
	s.expiry.Stop()
	s.kept, s.expiry = nil, nil
	_ = os.RemoveAll(s.dir) // Stray reports it
}

// Stray returns the directory of the copy, and whether it exists without the guarantees of Spare, as after a crash.
func (s *Spare) Stray() (dir string, stray bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, gone := os.Lstat(s.dir)
	return s.dir, gone == nil && s.kept == nil
}

func (s *Spare) hasCopy() bool {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.kept != nil
}

// loan is a copy that a check has.
type loan struct {
	copied *keptCopy // nil: the spare has taken it back
	change *Change
	writes dirEvents
}

// close does nothing for nil.
func (l *loan) close() {
	if l == nil {
		return
	}
	l.writes.close()
	if l.copied != nil {
		l.copied.close()
	}
}

// lend makes a copy at a path that does not exist yet, from the kept one if possible.
func (s *Spare) lend(cp *copier, at string) (*loan, error) {
	k := s.take(filepath.Dir(at))
	if k == nil || k.update(cp) != nil {
		var err error
		k, err = makeCopy(cp, at)
		if err != nil {
			return nil, err
		}
	}
	dirs := layout.NewSet(slices.Collect(maps.Keys(k.has.dirs))...)
	return &loan{copied: k, change: cp.change, writes: watchDirs(at, dirs, anyWrite)}, nil
}

// take moves the copy into a directory. It returns nil if there is none.
func (s *Spare) take(to string) *keptCopy {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := s.kept
	if k == nil || k.moveTo(to) != nil {
		s.drop()
		return nil
	}
	s.release()
	return k
}

// update completes the copy, and closes it after an error.
func (k *keptCopy) update(cp *copier) (err error) {
	k.has, err = cp.complete(k.files, k.has)
	if err != nil {
		k.close()
	}
	return err
}

// makeCopy makes a new copy in place of what is at a path.
func makeCopy(cp *copier, at string) (*keptCopy, error) {
	if err := errors.Join(os.RemoveAll(at), os.Mkdir(at, 0o700)); err != nil {
		return nil, err
	}
	above, err := os.Open(filepath.Dir(at))
	if err != nil {
		return nil, err
	}
	files, err := os.OpenRoot(at)
	if err != nil {
		return nil, errors.Join(err, above.Close())
	}
	k := &keptCopy{above: above, files: files}
	return k, k.update(cp)
}

// takeBack keeps a copy after its check, unless that has written there or memory is short.
func (s *Spare) takeBack(l *loan) {
	k := l.copied
	if !l.writes.watches(len(k.has.dirs)) || len(l.writes.events()) > 0 || !hasRoomToSpare(k.above) {
		return
	}
	for _, file := range l.change.Pending {
		if k.remove(file) != nil {
			return
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if os.Mkdir(s.dir, 0o700) != nil { // another user may have made it
		return
	}
	s.kept, l.copied = k, nil
	s.expiry = time.AfterFunc(spareFor, s.Drop)
	if k.moveTo(s.dir) != nil {
		s.drop()
	}
}

func hasRoomToSpare(on *os.File) bool {
	var mount unix.Statfs_t
	if unix.Fstatfs(fd(on), &mount) != nil {
		return false
	}
	isSparse := func(free, all uint64) bool { return float64(all-free) <= spareShare*float64(all) }
	return isSparse(mount.Bfree, mount.Blocks) && isSparse(mount.Ffree, mount.Files)
}
