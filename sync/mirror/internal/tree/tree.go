// Package tree does the file operations of one mirror below its root. Each directory is opened through the one above it, and every
// operation names one entry of an open directory. So no symbolic link is followed and nothing outside the root is reached,
// whatever happens to the tree meanwhile.
//
// New names are durable after Sync. Every call may block on the disk.
package tree

import (
	"crypto/sha256"
	"errors"
	"hash"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"

	"syncagent/internal/sys/stall"
	"syncagent/internal/sys/writing"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// Tree is a root with a cache of the open directories below it. Paths are relative, with slashes. Not safe for concurrent use.
type Tree struct {
	Root     fsys.Dir // nil: an empty tree, which can only be read
	owner    int      // -1: the user of this process
	group    int
	verified map[string]plan.Fingerprint // files whose content is known to be base's, as long as they look like this

	// Published makes a directory an obstacle even if its mirror has released it: the files that are left there may be secret.
	Published bool

	dirs     map[string]fsys.Dir // open directories
	unsynced layout.Set          // directories with new names, not yet synced
	buf      []byte
}

// readFlags keep a FIFO that took a file's place from stopping us.
const readFlags = os.O_RDONLY | syscall.O_NONBLOCK

// Default permission bits.
const (
	DirMode  = 0o755
	FileMode = plan.DefaultMode
)

const (
	maxOpenDirs = 256
	// unfinishedMode is the mode of a new directory until its owner and mode are set. A crash may leave it so, whatever the
	// umask; nobody else is likely to choose it.
	unfinishedMode = 0o500
)

// New returns a tree whose new files get this owner and group; -1 leaves them to the process. Verified is a cache of file hashes
// that may outlive the tree.
func New(root fsys.Dir, owner, group int, verified map[string]plan.Fingerprint) *Tree {
	return &Tree{
		Root: root, owner: owner, group: group, verified: verified,
		dirs: map[string]fsys.Dir{}, unsynced: layout.Set{},
	}
}

// Of returns a tree that leaves owners to the process, and has a cache of its own.
func Of(root fsys.Dir) *Tree { return New(root, -1, -1, map[string]plan.Fingerprint{}) }

// CloseDirs closes the open directories. The next operations open them again.
func (t *Tree) CloseDirs() {
	for _, d := range t.dirs {
		_ = d.Close() // opened for reading
	}
	clear(t.dirs)
}

// Close closes all directories, including the root. It syncs nothing.
func (t *Tree) Close() {
	t.CloseDirs()
	if t.Root != nil {
		_ = t.Root.Close()
	}
}

// Open returns a directory, which is valid until the next call. Errors: fs.ErrNotExist, and obstacles.
func (t *Tree) Open(dir string) (fsys.Dir, error) {
	if dir == "." {
		if t.Root == nil {
			return nil, fs.ErrNotExist
		}
		return t.Root, nil
	}
	if d, ok := t.dirs[dir]; ok {
		return d, nil
	}
	up, err := t.Open(layout.Parent(dir))
	if err != nil {
		return nil, err
	}
	d, err := openDir(up, layout.Name(dir), t.Published)
	if err != nil {
		return nil, err
	}
	if len(t.dirs) >= maxOpenDirs {
		t.CloseDirs()
	}
	t.dirs[dir] = d
	return d, nil
}

// OpenDir opens an entry of a directory, and fails unless the entry is a directory itself. fsys.Dir.OpenDir would follow a link that
// stays inside, so the opened directory is compared with the entry. That also detects an entry that is replaced in between.
func OpenDir(up fsys.Dir, entry string) (fsys.Dir, error) { return openDir(up, entry, false) }

func openDir(up fsys.Dir, entry string, published bool) (fsys.Dir, error) {
	before, err := up.Lstat(entry)
	switch {
	case err != nil:
		return nil, err
	case before.Mode()&fs.ModeSymlink != 0:
		return nil, ErrSymlink
	case !before.IsDir():
		return nil, ErrFileInWay
	}
	d, err := up.OpenDir(entry)
	if err != nil {
		return nil, err
	}
	opened, err := d.Stat()
	if err == nil && !fsys.SameFile(before, opened) {
		err = ErrChanged
	}
	if err == nil {
		_, nested := d.Lstat(layout.Marker)
		if nested == nil && (published || !isReleased(d)) {
			err = ErrNested
		}
	}
	if err != nil {
		_ = d.Close() // opened for reading
		return nil, err
	}
	return d, nil
}

func isReleased(d fsys.Dir) bool {
	marker, err := d.Open(layout.Marker, readFlags, 0)
	if err != nil {
		return false
	}
	defer marker.Close() //nolint:errcheck // opened for reading
	info, err := marker.Stat()
	return err == nil && info.Mode().IsRegular() && layout.IsReleased(marker)
}

// Lstat describes the entry at a path.
func (t *Tree) Lstat(path string) (fs.FileInfo, error) {
	d, err := t.Open(layout.Parent(path))
	if err != nil {
		return nil, err
	}
	return d.Lstat(layout.Name(path))
}

// OpenFile opens a file for reading.
func (t *Tree) OpenFile(path string) (fsys.File, error) {
	d, err := t.Open(layout.Parent(path))
	if err != nil {
		return nil, err
	}
	return d.Open(layout.Name(path), readFlags, 0)
}

// Observe sets i.OnDisk from the entry at the path. It also sets i.Desired.Mode for that entry.
func (t *Tree) Observe(i *plan.Item) error {
	i.OnDisk = plan.OnDisk{}
	i.Desired.Mode = i.ModeAsFound(0)
	info, err := t.Lstat(i.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, ErrFileInWay):
		return nil // absent; a file in the way is found again when the directory is to be made
	case err != nil:
		return err
	case info.IsDir():
		i.OnDisk.Kind = plan.Directory
		return nil
	case !info.Mode().IsRegular():
		i.OnDisk.Kind = plan.Other
		return nil
	}
	has := info.Mode().Perm()
	if i.Desired.KeepsMode {
		has &= t.permissions(i.Path, info)
	}
	i.Desired.Mode = i.ModeAsFound(has)
	i.OnDisk = plan.OnDisk{
		Kind: plan.Regular, Size: info.Size(), AttrsOK: t.hasAttrs(i.Path, info, i.Desired.Mode), Mode: info.Mode().Perm(),
		ModTime: info.ModTime(), Fingerprint: FingerprintOf(info),
	}
	if !i.OnDisk.AttrsOK && i.HasBase && i.Base.Forced == AttrsOf(info) {
		i.OnDisk.AttrsOK, i.OnDisk.Forced = true, i.Base.Forced
	}
	if i.HasBase && i.Base.Size == info.Size() {
		i.OnDisk.SameAsBase, err = t.same(i.Path, i.OnDisk.Fingerprint, i.Base.Hash)
	}
	if errors.Is(err, fs.ErrPermission) {
		// It is not ours to read, so what is wanted replaces it. But a mode such as 0040 keeps even the owner from reading: then the
		// file is as the mirror wrote it if it has the time that the mirror gave it.
		i.OnDisk.SameAsBase = i.HasBase && plan.IsTimeOf(i.Base.Version, info.ModTime())
		return nil
	}
	return err
}

// AttrsOf returns the mode, owner and group of a file.
func AttrsOf(info fs.FileInfo) plan.Attrs {
	st := info.Sys().(*syscall.Stat_t)
	return plan.Attrs{Valid: true, Mode: info.Mode().Perm(), UID: st.Uid, GID: st.Gid}
}

// Forced returns the attributes of a staged file if they are not the ones that it was given, as on exFAT and many network shares.
func (t *Tree) Forced(temp string, mode fs.FileMode) (plan.Attrs, error) {
	info, err := t.Lstat(temp)
	if err != nil || t.hasAttrs(temp, info, mode) {
		return plan.Attrs{}, err
	}
	return AttrsOf(info), nil
}

// hasAttrs reports whether a file has the wanted mode, and the mirror's owner and group.
func (t *Tree) hasAttrs(path string, info fs.FileInfo, mode fs.FileMode) bool {
	st := info.Sys().(*syscall.Stat_t)
	if t.owner >= 0 && int(st.Uid) != t.owner || t.group >= 0 && int(st.Gid) != t.group {
		return false
	}
	if info.Mode() == mode || info.Mode()&^0o070 != mode&^0o070 {
		return info.Mode() == mode
	}
	return t.permissions(path, info) == mode
}

// permissions returns what a file allows its owner, its group and others. With an access control list, that is not what info shows.
func (t *Tree) permissions(path string, info fs.FileInfo) fs.FileMode {
	f, err := t.OpenFile(path)
	if err != nil {
		return info.Mode().Perm()
	}
	defer f.Close() //nolint:errcheck // read only
	if behind, listed := fsys.ModeFromACL(f); listed {
		return behind
	}
	return info.Mode().Perm()
}

// DirAccess returns what a directory allows its owner, its group and others; false if it cannot be looked at.
func (t *Tree) DirAccess(dir string) (fs.FileMode, bool) {
	d, err := t.Open(dir)
	if err != nil {
		return 0, false
	}
	info, err := d.Stat()
	if err != nil {
		return 0, false
	}
	return info.Mode().Perm() & t.permissions(layout.Join(dir, "."), info), true
}

// ShowsOnlyMask reports whether a file with this mode seems readable for its group, although that is the mask of its access control list.
func (t *Tree) ShowsOnlyMask(path string, mode fs.FileMode) bool {
	if mode&0o044 != 0o040 {
		return false
	}
	info, err := t.Lstat(path)
	return err == nil && t.permissions(path, info)&0o040 == 0
}

// same reports whether the file's content has this hash. It reads the file only if that may have changed since the last time.
func (t *Tree) same(path string, now plan.Fingerprint, h plan.Hash) (bool, error) {
	known := now
	known.Hash = h
	if t.verified[path] == known {
		return true, nil
	}
	got, err := t.Sum(path, now)
	if errors.Is(err, ErrChanged) { // it changes at this moment
		return false, nil
	}
	if err != nil || got.Hash != h {
		return false, err
	}
	// A change within one tick of the file system's clock would not show: such a young file is read again next time.
	if now.Conclusive(time.Now()) {
		t.verified[path] = known
	}
	return true, nil
}

// Walk calls fn for everything below a directory except directories, until it returns an error.
func (t *Tree) Walk(dir string, fn func(path string) error) error {
	entries, err := t.Entries(dir)
	for _, e := range entries {
		path := layout.Join(dir, e.Name())
		switch {
		case err != nil:
			return err
		case e.IsDir():
			err = t.Walk(path, fn)
		default:
			err = fn(path)
		}
	}
	return err
}

// Entries lists a directory.
func (t *Tree) Entries(dir string) ([]fs.DirEntry, error) {
	d, err := t.Open(dir)
	if err != nil {
		return nil, err
	}
	return d.Entries()
}

// UnchangedFile reads a regular file that must have the same fingerprint from its opening to its end; else reading fails with
// ErrChanged. So the content, of any size, is one that the file had as a whole.
type UnchangedFile struct {
	work   *stall.Timer
	file   fsys.File
	before plan.Fingerprint
	read   int64
	sum    hash.Hash // of what was read
	failed error     // the first error except io.EOF
}

// OpenUnchanged opens a regular file that has the given fingerprint; ErrChanged if it has another.
func (t *Tree) OpenUnchanged(rel string, before plan.Fingerprint) (*UnchangedFile, error) {
	info, err := t.Lstat(rel)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || FingerprintOf(info) != before {
		return nil, ErrChanged
	}
	f, err := t.OpenFile(rel)
	if err != nil {
		return nil, err
	}
	return &UnchangedFile{file: f, work: fsys.WorkOf(t.Root), before: before, sum: sha256.New()}, nil
}

func (s *UnchangedFile) Read(p []byte) (int, error) {
	n, err := s.file.Read(p)
	s.work.Step()
	s.read += int64(n)
	s.sum.Write(p[:n])
	if s.read > s.before.Size {
		err = ErrChanged
	} else if errors.Is(err, io.EOF) {
		if info, statErr := s.file.Stat(); statErr != nil {
			err = statErr
		} else if FingerprintOf(info) != s.before || s.read != s.before.Size {
			err = ErrChanged
		}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		s.failed = err
		return 0, err
	}
	return n, err
}

// Close closes the file.
func (s *UnchangedFile) Close() error { return s.file.Close() }

// Err returns the error that ended reading, except io.EOF.
func (s *UnchangedFile) Err() error { return s.failed }

// Hash returns the hash of the bytes read so far.
func (s *UnchangedFile) Hash() plan.Hash { return plan.Hash(s.sum.Sum(nil)) }

// OpenForWriting reports whether some program has the file open for writing, if the kernel tells us.
func (t *Tree) OpenForWriting(path string) (open, known bool) {
	f, err := t.OpenFile(path)
	if err != nil {
		return false, false
	}
	defer f.Close() //nolint:errcheck // read only
	local, ok := f.(*os.File)
	if !ok {
		return false, false
	}
	return writing.ByLease(local)
}

// buffer returns memory for one copy at a time. Most trees need none.
func (t *Tree) buffer() []byte {
	if t.buf == nil {
		t.buf = make([]byte, 64<<10)
	}
	return t.buf
}

// Chmod sets the mode of a regular file.
func (t *Tree) Chmod(rel string, mode fs.FileMode) error {
	f, err := t.OpenFile(rel)
	if err != nil {
		return err
	}
	return errors.Join(f.Chmod(mode), f.Close())
}

// ChmodObserved sets the mode of the file that Lstat has returned for a path. It returns ErrChanged if the path now leads to another one.
func (t *Tree) ChmodObserved(rel string, seen fs.FileInfo, mode fs.FileMode) error {
	f, err := t.OpenFile(rel)
	if err != nil {
		return err
	}
	opened, err := f.Stat()
	if err == nil && !fsys.SameFile(seen, opened) {
		err = ErrChanged
	}
	if err == nil {
		err = f.Chmod(mode)
	}
	return errors.Join(err, f.Close())
}

// Read returns a regular file's content if its fingerprint is and stays the same.
func (t *Tree) Read(rel string, before plan.Fingerprint) ([]byte, error) {
	f, err := t.OpenUnchanged(rel, before)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	return io.ReadAll(f)
}

// Sum is like Read for files of any size: it returns only hash and size.
func (t *Tree) Sum(rel string, before plan.Fingerprint) (b plan.Base, err error) {
	f, err := t.OpenUnchanged(rel, before)
	if err != nil {
		return b, err
	}
	defer f.Close() //nolint:errcheck // read only
	b.Size, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, f, t.buffer())
	b.Hash = f.Hash()
	return b, err
}

// FingerprintOf returns the fingerprint of a file, without a hash. It includes the change time, which no program can set.
func FingerprintOf(info fs.FileInfo) plan.Fingerprint {
	st := info.Sys().(*syscall.Stat_t)
	return plan.Fingerprint{
		Inode: st.Ino, Size: st.Size,
		ChangeTime: time.Unix(st.Ctim.Unix()).UnixNano(), ModTime: time.Unix(st.Mtim.Unix()).UnixNano(),
	}
}

// The obstacles: reasons why a path cannot be reached or written. They are reported with the path.
var (
	ErrSymlink   = errors.New("a symbolic link is in the way")
	ErrFileInWay = errors.New("a file is in the way")
	ErrDirInWay  = errors.New("a directory is in the way")
	ErrNested    = errors.New("another mirror has its root here")
	ErrChanged   = errors.New("it was replaced while we looked at it")
)

// IsObstacle reports whether an error is one of the obstacles. It concerns one path, and may last until the tree is changed.
func IsObstacle(err error) bool {
	obstacles := []error{ErrSymlink, ErrFileInWay, ErrDirInWay, ErrNested, ErrChanged}
	return slices.ContainsFunc(obstacles, func(e error) bool { return errors.Is(err, e) })
}

// LinkTarget returns the target of a symbolic link that is not the mirror's; "" if there is none.
func (t *Tree) LinkTarget(path string) string {
	d, err := t.Open(layout.Parent(path))
	if err != nil {
		return ""
	}
	target, err := d.Readlink(layout.Name(path))
	if err != nil || strings.HasPrefix(target, layout.LiveLink+"/") {
		return ""
	}
	return target
}
