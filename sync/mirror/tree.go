package mirror

import (
	"crypto/sha256"
	"errors"
	gohash "hash"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// tree does the file operations of one mirror below its root. Paths are relative, with slashes. Each directory is opened
// through the one above it, and every operation names one entry of an open directory. So no symbolic link is followed and
// nothing outside the root is reached, whatever somebody does to the tree meanwhile. Not safe for concurrent use.
type tree struct {
	root     folder // nil: there is none, and nothing in it; only for looking
	owner    int    // -1: the user of this process
	group    int
	verified map[string]fingerprint // files whose content is known to be base's, as long as they look like this

	dirs    map[string]folder // open directories
	touched set               // directories with new names, not yet synced
	buf     []byte
}

// readFlags keep a FIFO that took a file's place from stopping us.
const readFlags = os.O_RDONLY | syscall.O_NONBLOCK

const (
	maxOpenDirs = 256
	dirMode     = 0o755
	newMode     = 0o644 // of files whose mode nobody chose
	// unfinishedMode is the mode of a new directory until its owner and mode are set. A crash may leave it so, whatever the
	// umask; nobody else is likely to choose it.
	unfinishedMode = 0o500
)

func newTree(root folder, owner, group int, verified map[string]fingerprint) *tree {
	return &tree{
		root: root, owner: owner, group: group, verified: verified,
		dirs: map[string]folder{}, touched: set{},
	}
}

// closeDirs closes the open directories. The next operations open them again.
func (t *tree) closeDirs() {
	for _, d := range t.dirs {
		_ = d.Close() // opened for reading
	}
	clear(t.dirs)
}

// close also closes the root. Everything in the tree is synced.
func (t *tree) close() {
	t.closeDirs()
	if t.root != nil {
		_ = t.root.Close()
	}
}

// open returns the directory, which is valid until the next call. Errors: fs.ErrNotExist and those of isReason.
func (t *tree) open(dir string) (folder, error) {
	if dir == "." {
		if t.root == nil {
			return nil, fs.ErrNotExist
		}
		return t.root, nil
	}
	if d, ok := t.dirs[dir]; ok {
		return d, nil
	}
	up, err := t.open(parent(dir))
	if err != nil {
		return nil, err
	}
	d, err := openDir(up, name(dir))
	if err != nil {
		return nil, err
	}
	if len(t.dirs) >= maxOpenDirs {
		t.closeDirs()
	}
	t.dirs[dir] = d
	return d, nil
}

// openDir opens one entry of a directory, if it is a directory itself. Folder alone would follow a link that stays inside, so
// openDir compares the entry with what was opened. That also notices if somebody replaces the entry in between.
func openDir(up folder, entry string) (folder, error) {
	before, err := up.Lstat(entry)
	switch {
	case err != nil:
		return nil, err
	case before.Mode()&fs.ModeSymlink != 0:
		return nil, errSymlink
	case !before.IsDir():
		return nil, errFileInWay
	}
	d, err := up.Folder(entry)
	if err != nil {
		return nil, err
	}
	opened, err := d.Stat()
	if err == nil && !sameFile(before, opened) {
		err = errSwapped
	}
	if err == nil {
		_, nested := d.Lstat(markerName)
		if nested == nil {
			err = errNested
		}
	}
	if err != nil {
		_ = d.Close() // opened for reading
		return nil, err
	}
	return d, nil
}

// lstat looks at what is at a path.
func (t *tree) lstat(path string) (fs.FileInfo, error) {
	d, err := t.open(parent(path))
	if err != nil {
		return nil, err
	}
	return d.Lstat(name(path))
}

// openFile opens a file for reading.
func (t *tree) openFile(path string) (file, error) {
	d, err := t.open(parent(path))
	if err != nil {
		return nil, err
	}
	return d.Open(name(path), readFlags, 0)
}

// observe sets i.have to what is on disk at the path.
func (t *tree) observe(i *item) error {
	i.have = have{}
	limit := i.want.mode
	if i.want.keeps {
		i.want.mode &= newMode
	}
	info, err := t.lstat(i.path)
	switch {
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, errFileInWay):
		return nil // absent; a file in the way is found again when the directory is to be made
	case err != nil:
		return err
	case info.IsDir():
		i.have.kind = directory
		return nil
	case !info.Mode().IsRegular():
		i.have.kind = other
		return nil
	}
	if i.want.keeps {
		i.want.mode = info.Mode().Perm() & limit
	}
	i.have = have{
		kind: regular, size: info.Size(), attrs: t.hasAttrs(i.path, info, i.want.mode), mode: info.Mode().Perm(),
		wrote: info.ModTime(), fingerprint: fingerprintOf(info),
	}
	if i.based && i.base.size == info.Size() {
		i.have.same, err = t.same(i.path, i.have.fingerprint, i.base.hash)
	}
	if errors.Is(err, fs.ErrPermission) {
		// It is not ours to read, so what is wanted replaces it. But a mode such as 0040 keeps even the owner from reading: then the
		// file is as the mirror wrote it if it has the time that stage gave it.
		i.have.same = i.based && i.base.version.HLC != 0 && info.ModTime().Equal(i.base.version.HLC.Time())
		return nil
	}
	return err
}

// hasAttrs reports whether a file has the wanted mode, and the mirror's owner and group.
func (t *tree) hasAttrs(path string, info fs.FileInfo, mode fs.FileMode) bool {
	st := info.Sys().(*syscall.Stat_t)
	if t.owner >= 0 && int(st.Uid) != t.owner || t.group >= 0 && int(st.Gid) != t.group {
		return false
	}
	if info.Mode() == mode || info.Mode()&^0o070 != mode&^0o070 {
		return info.Mode() == mode
	}
	f, err := t.openFile(path) // it may have an access control list
	if err != nil {
		return false
	}
	defer f.Close() //nolint:errcheck // read only
	behind, listed := modeFromACL(f)
	return listed && behind == mode
}

// same reports whether the file's content has this hash. It reads the file only if that may have changed since the last time.
func (t *tree) same(path string, now fingerprint, h hash) (bool, error) {
	known := now
	known.hash = h
	if t.verified[path] == known {
		return true, nil
	}
	got, err := t.sum(path, now)
	if errors.Is(err, errSwapped) { // it changes at this moment
		return false, nil
	}
	if err != nil || got.hash != h {
		return false, err
	}
	// A change within one tick of the file system's clock would not show: such a young file is read again next time.
	if now.conclusive(time.Now()) {
		t.verified[path] = known
	}
	return true, nil
}

// walk calls fn for everything below a directory except directories, until it returns an error.
func (t *tree) walk(dir string, fn func(path string) error) error {
	entries, err := t.entries(dir)
	for _, e := range entries {
		path := join(dir, e.Name())
		switch {
		case err != nil:
			return err
		case e.IsDir():
			err = t.walk(path, fn)
		default:
			err = fn(path)
		}
	}
	return err
}

func (t *tree) entries(dir string) ([]fs.DirEntry, error) {
	d, err := t.open(dir)
	if err != nil {
		return nil, err
	}
	return d.Entries()
}

// unchangedFile reads a regular file that must have the same fingerprint from its opening to its end; else reading fails with
// errSwapped. So the content, of any size, is one that the file had as a whole.
type unchangedFile struct {
	file
	before fingerprint
	read   int64
	sum    gohash.Hash // of what was read
	failed error       // the first error except io.EOF
}

func (t *tree) openUnchanged(rel string, before fingerprint) (*unchangedFile, error) {
	info, err := t.lstat(rel)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || fingerprintOf(info) != before {
		return nil, errSwapped
	}
	f, err := t.openFile(rel)
	if err != nil {
		return nil, err
	}
	return &unchangedFile{file: f, before: before, sum: sha256.New()}, nil
}

func (s *unchangedFile) Read(p []byte) (int, error) {
	n, err := s.file.Read(p)
	s.read += int64(n)
	s.sum.Write(p[:n])
	if s.read > s.before.size {
		err = errSwapped
	} else if errors.Is(err, io.EOF) {
		if info, statErr := s.Stat(); statErr != nil {
			err = statErr
		} else if fingerprintOf(info) != s.before || s.read != s.before.size {
			err = errSwapped
		}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		s.failed = err
		return 0, err
	}
	return n, err
}

// openForWriting reports whether some program has the file open for writing, if the kernel tells us: it grants a lease for
// reading only if nobody has. It does so for files of our own user, or with CAP_LEASE. Network file systems refuse leases for other reasons.
func (t *tree) openForWriting(path string) (open, known bool) {
	f, err := t.openFile(path)
	if err != nil {
		return false, false
	}
	defer f.Close() //nolint:errcheck // read only
	local, ok := f.(*os.File)
	if !ok {
		return false, false
	}
	var at unix.Statfs_t
	fd := local.Fd()
	if unix.Fstatfs(int(fd), &at) != nil {
		return false, false
	}
	switch uint32(at.Type) {
	case unix.NFS_SUPER_MAGIC, unix.SMB_SUPER_MAGIC, unix.SMB2_SUPER_MAGIC, unix.CIFS_SUPER_MAGIC:
		return false, false
	}
	_, err = unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_RDLCK)
	if err == nil {
		_, err = unix.FcntlInt(fd, unix.F_SETLEASE, unix.F_UNLCK)
		return false, err == nil
	}
	return true, errors.Is(err, unix.EAGAIN)
}

// buffer returns memory for one copy at a time. Most trees need none.
func (t *tree) buffer() []byte {
	if t.buf == nil {
		t.buf = make([]byte, 64<<10)
	}
	return t.buf
}

// chmod sets the mode of a regular file.
func (t *tree) chmod(rel string, mode fs.FileMode) error {
	f, err := t.openFile(rel)
	if err != nil {
		return err
	}
	return errors.Join(f.Chmod(mode), f.Close())
}

// read returns a regular file's content if its fingerprint is and stays the same.
func (t *tree) read(rel string, before fingerprint) ([]byte, error) {
	f, err := t.openUnchanged(rel, before)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // read only
	return io.ReadAll(f)
}

// sum is like read for files of any size: it returns only hash and size.
func (t *tree) sum(rel string, before fingerprint) (b base, err error) {
	f, err := t.openUnchanged(rel, before)
	if err != nil {
		return b, err
	}
	defer f.Close() //nolint:errcheck // read only
	b.size, err = io.CopyBuffer(struct{ io.Writer }{io.Discard}, f, t.buffer())
	b.hash = hash(f.sum.Sum(nil))
	return b, err
}

// fingerprint identifies a state of a file: as long as it is the same, the content is that which was read. It is comparable.
type fingerprint struct {
	hash           hash
	inode          uint64
	size           int64
	changed, wrote int64 // Unix nanoseconds
}

// fingerprintOf takes the change time as well, which no program can set.
func fingerprintOf(info fs.FileInfo) fingerprint {
	st := info.Sys().(*syscall.Stat_t)
	return fingerprint{
		inode: st.Ino, size: st.Size,
		changed: time.Unix(st.Ctim.Unix()).UnixNano(), wrote: time.Unix(st.Mtim.Unix()).UnixNano(),
	}
}

// conclusive reports whether a later change is sure to give another fingerprint.
func (p fingerprint) conclusive(now time.Time) bool {
	return now.UnixNano()-p.changed > int64(time.Second)
}
