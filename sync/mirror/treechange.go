package mirror

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"

	"syncagent/crdtstore/record"
)

// What a mirror changes in a tree. Every entry is named in its open directory: no link is followed.

const (
	tempPrefix = ours + "-"
	tempSuffix = ".tmp"
	nameBytes  = 8 // in the random part of the name of a temporary file or a generation
)

// tempName returns a temporary name. What a crash leaves under such a name is swept.
func tempName() string { return tempPrefix + randomHex(nameBytes) + tempSuffix }

func isTemp(entry string) bool {
	entry, ok := strings.CutSuffix(entry, tempSuffix)
	return ok && isRandomName(entry, tempPrefix)
}

func randomHex(bytes int) string {
	random := make([]byte, bytes)
	rand.Read(random)
	return hex.EncodeToString(random)
}

// isRandomName reports whether a name consists of start and the digits of nameBytes.
func isRandomName(entry, start string) bool {
	digits, ok := strings.CutPrefix(entry, start)
	random, err := hex.DecodeString(digits)
	return ok && err == nil && len(random) == nameBytes
}

// stage writes a new file with its mode, owner and time, the same on every host, under a temporary path. The caller syncs and closes
// the file, and moves or discards it. After an error nothing is left. Errors of r are returned unchanged.
func (t *tree) stage(temp string, w want, r io.Reader) (f file, b base, err error) {
	d, err := t.open(parent(temp))
	if err != nil {
		return nil, b, err
	}
	f, err = d.Open(name(temp), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, b, err
	}
	sum := sha256.New()
	b.size, err = io.CopyBuffer(struct{ io.Writer }{io.MultiWriter(f, sum)}, struct{ io.Reader }{r}, t.buffer())
	if err == nil {
		err = setAttrs(f, t.owner, t.group, w.mode)
	}
	if err == nil && w.version.HLC != 0 { // that of a template tells no time
		err = d.Touch(name(temp), w.version.HLC.Time())
	}
	if err != nil {
		_ = f.Close() // it is removed
		return nil, b, errors.Join(err, d.Remove(name(temp)))
	}
	b.hash = hash(sum.Sum(nil))
	return f, b, nil
}

// keepOwner gives a new file the owner and group of the one that it replaces, where the mirror has none. Without the right to do
// so they are the process's own, unless that would lock out those who could read the file.
func (t *tree) keepOwner(path string, f file, mode fs.FileMode) error {
	info, err := t.lstat(path)
	if err != nil || !info.Mode().IsRegular() {
		return nil //nolint:nilerr // there is none
	}
	was, owner, group := info.Sys().(*syscall.Stat_t), -1, -1
	if t.owner < 0 && int(was.Uid) != os.Geteuid() {
		owner = int(was.Uid)
	}
	if t.group < 0 && int(was.Gid) != os.Getegid() {
		group = int(was.Gid)
	}
	if owner < 0 && group < 0 {
		return nil
	}
	if err := f.Chown(owner, group); err != nil && mode&0o004 == 0 {
		return fmt.Errorf("keep the owner %d and group %d of the file; or set others: %w", was.Uid, was.Gid, err)
	}
	return nil
}

// unlink removes a file or an empty directory.
func (t *tree) unlink(path string) error {
	d, err := t.open(parent(path))
	if err != nil {
		return err
	}
	return d.Remove(name(path))
}

// discard removes a staged file. It is no error if it is gone.
func (t *tree) discard(temp string) error {
	if temp == "" {
		return nil // it was found in place
	}
	if err := t.unlink(temp); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// remove removes what is at the path, unless it is a directory.
func (t *tree) remove(path string) error {
	info, err := t.lstat(path)
	if err == nil && info.IsDir() {
		err = errDirInWay
	}
	if err != nil {
		return err
	}
	t.touched[parent(path)] = true
	return t.unlink(path)
}

// openParents opens the directories of two paths. They are valid until the next call.
func (t *tree) openParents(from, to string) (a, b folder, err error) {
	_, err = t.open(parent(from))
	if err != nil {
		return nil, nil, err
	}
	b, err = t.open(parent(to))
	if err != nil {
		return nil, nil, err
	}
	a, err = t.open(parent(from)) // once more: the second may have closed the first, this one does not close the second
	return a, b, err
}

// move renames a file from one directory to another.
func (t *tree) move(from, to string) error { return t.addName(folder.Rename, from, to) }

// link makes a hard link.
func (t *tree) link(from, to string) error { return t.addName(folder.Link, from, to) }

// addName gives a file a new name, which the next sync makes durable.
func (t *tree) addName(by func(folder, string, folder, string) error, from, to string) error {
	a, b, err := t.openParents(from, to)
	if err != nil {
		return err
	}
	if err := by(a, name(from), b, name(to)); err != nil {
		return err
	}
	t.touched[parent(to)] = true
	return nil
}

// makeDir makes one directory with the mirror's mode and owner. Its parent exists. It is no error if it exists already.
func (t *tree) makeDir(dir string) error {
	up, err := t.open(parent(dir))
	if err != nil {
		return err
	}
	err = up.Mkdir(name(dir), unfinishedMode)
	if errors.Is(err, fs.ErrExist) {
		_, err = t.open(dir)
		return err
	}
	if err != nil {
		return err
	}
	t.touched[parent(dir)], t.touched[dir] = true, true
	d, err := t.open(dir)
	if err != nil {
		return err
	}
	return d.SetAttrs(t.owner, t.group, dirMode)
}

// makeDirs makes a directory and those above it. Only we can read those that are the mirror's own.
func (t *tree) makeDirs(dir string) error {
	if dir == "." {
		return nil
	}
	if _, err := t.open(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := t.makeDirs(parent(dir)); err != nil {
		return err
	}
	if parent(dir) == "." && (dir == nextDir || dir == prevDir) {
		t.touched["."] = true
		return t.root.Mkdir(dir, 0o700)
	}
	return t.makeDir(dir)
}

// removeDir removes a directory if it is empty, and reports whether it is gone now.
func (t *tree) removeDir(dir string) (gone bool, err error) {
	info, err := t.lstat(dir)
	if errors.Is(err, fs.ErrNotExist) || err == nil && !info.IsDir() {
		return true, nil
	}
	if err != nil {
		return false, err
	}
	if d, ok := t.dirs[dir]; ok {
		_ = d.Close() // opened for reading
		delete(t.dirs, dir)
	}
	err = t.unlink(dir)
	if errors.Is(err, syscall.ENOTEMPTY) || errors.Is(err, syscall.EEXIST) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	delete(t.touched, dir)
	t.touched[parent(dir)] = true
	return true, nil
}

// removeEmptyDirs removes a directory and those in it. A file that has come meanwhile stays, and is an error.
func (t *tree) removeEmptyDirs(dir string) error {
	below, err := t.entries(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range below {
		if err == nil && e.IsDir() {
			err = t.removeEmptyDirs(dir + "/" + e.Name())
		}
	}
	if err != nil {
		return err
	}
	gone, err := t.removeDir(dir)
	if err == nil && !gone {
		err = errDirInWay
	}
	return err
}

// clearDir removes one of our own directories with all that is in it. It is no error if there is none.
func (t *tree) clearDir(dir string) error {
	t.closeDirs()
	for d := range t.touched {
		if record.Covers(dir, d) {
			delete(t.touched, d)
		}
	}
	if _, err := t.root.Lstat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil // to remove it would be an error on a read-only disk
	}
	return t.root.RemoveAll(dir)
}

// sync makes the new names durable, those of directories before the names in them: else a power cut could lose a directory
// with a file that was moved there.
func (t *tree) sync() error {
	for _, dir := range slices.Sorted(maps.Keys(t.touched)) {
		d, err := t.open(dir)
		if errors.Is(err, fs.ErrNotExist) || isReason(err) {
			delete(t.touched, dir) // somebody took it away: there is nothing of ours to keep
			continue
		}
		if err != nil {
			return err
		}
		if err := d.Sync(); err != nil {
			return fmt.Errorf("sync directory %s: %w", dir, err)
		}
		delete(t.touched, dir)
	}
	return nil
}

// sweep removes temporary files that a crash left in a directory. With made it also sets mode and owner of the directory if
// the crash came before that.
func (t *tree) sweep(dir string, made bool) error {
	d, err := t.open(dir)
	if errors.Is(err, fs.ErrNotExist) || isReason(err) {
		return nil
	}
	if err != nil {
		return err
	}
	entries, err := d.Entries()
	for _, e := range entries {
		if isTemp(e.Name()) {
			err = errors.Join(err, d.Remove(e.Name()))
		}
	}
	if info, failed := d.Stat(); failed == nil && made && info.Mode().Perm() == unfinishedMode {
		err = errors.Join(err, d.SetAttrs(t.owner, t.group, dirMode))
	}
	return err
}
