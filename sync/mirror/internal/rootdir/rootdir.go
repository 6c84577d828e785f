// Package rootdir opens the directory of a mirror, and makes sure that it is the one in the journal. A marker file in it has the
// mirror's ID and prefix, and its lock keeps a second process out. A directory that does not fit is left untouched, with a
// HaltError. Open may wait half a second for the lock.
package rootdir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"

	"syncagent/crdtstore/fault"
	"syncagent/internal/cause"
	"syncagent/internal/safepath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// markedAbove returns the nearest directory above dir that is the root of a mirror, if there is one.
func markedAbove(d fsys.FS, dir string) string {
	for up := filepath.Dir(dir); up != dir; dir, up = up, filepath.Dir(up) {
		if _, err := d.Lstat(filepath.Join(up, layout.Marker)); err == nil {
			return up
		}
	}
	return ""
}

// markerComment begins the marker's only line, so that programs which read every file of a directory, as logrotate does, skip it.
const markerComment = "# "

// marker is the content of the file layout.Marker.
type marker struct {
	ID     string `json:"id"`
	Prefix string `json:"prefix"`
	Reach
}

// maxMarker is how much of a marker every release reads.
const maxMarker = 4096

// HaltError says why a directory cannot be used until an operator acts.
type HaltError struct {
	Dir     string
	Reason  string
	Journal string // removing this file resets the mirror, which then owns no file in Dir
	Behind  string // where Dir leads if it is a symbolic link
	Unbound bool   // a new directory has the name, without the bind mount that made the old one writable
}

// CauseOf returns the cause of a halt, see package cause.
func CauseOf(err error) string {
	halt, ok := errors.AsType[*HaltError](err)
	switch {
	case !ok:
		return ""
	case halt.Unbound:
		return cause.Unbound
	case halt.Behind != "":
		return cause.Link
	}
	return cause.Replaced
}

func (e *HaltError) Error() string { return fmt.Sprintf("mirror %s: halted: %s", e.Dir, e.Reason) }

// ErrHalted matches every HaltError.
var ErrHalted = errors.New("mirror is halted")

// Is makes errors.Is(err, ErrHalted) true.
func (e *HaltError) Is(target error) bool { return target == ErrHalted }

// Options says how to open the root of a mirror.
type Options struct {
	FS           fsys.FS
	Path, Prefix string
	Owner, Group int
	Header       journal.Header // of the journal; without an ID the directory is made, or what is there taken over
	Journal      string         // its path, for messages
	TakeOver     bool           // also the directory of another mirror that does not run
	Reach        Reach          // for the marker
	Renew        bool           // make the marker of the journal again
	ReadOnly     bool           // change nothing, and take no lock
}

// Root is an open and locked root directory.
type Root struct {
	Options
	Dir       fsys.Dir
	marker    fsys.File // held open: the lock ends with it
	ID        string
	HadMarker bool   // it had its marker before this mirror began its journal
	Unmarked  uint64 // its inode, if it is still at its path but without its marker
}

// Close releases the directory and its lock.
func (r *Root) Close() (err error) {
	if r.marker != nil {
		err = r.marker.Close()
	}
	return errors.Join(err, r.Dir.Close())
}

// halt returns a HaltError.
func (o *Options) halt(reason string, args ...any) error {
	return &HaltError{Dir: o.Path, Reason: fmt.Sprintf(reason, args...), Journal: o.Journal}
}

// Open opens the directory that the journal's header names. Without a header it makes the directory, or takes over the one that
// exists. With ReadOnly a missing directory gives a nil Root. Errors: HaltError; fsys.ErrBusy if another process mirrors into it.
func Open(o Options) (*Root, error) {
	fresh := o.Header.ID == ""
	if !fresh && o.Header.Prefix != o.Prefix {
		return nil, o.halt("it mirrors %s, not %s", o.Header.Prefix, o.Prefix)
	}
	if err := safepath.Check(o.Path); err != nil { // FS would refuse it, too, but that is no error that passes by itself
		return nil, o.halt("%s", err)
	}
	if own, _ := o.FS.(fsys.OS); !own.Shared() { // a file may have the name of one above
		if up := markedAbove(o.FS, o.Path); up != "" {
			return nil, o.halt("it lies in %s, which is a mirror itself", up)
		}
	}
	if _, err := o.FS.Lstat(o.Path); fresh && errors.Is(err, fs.ErrNotExist) {
		if o.ReadOnly {
			return nil, nil
		}
		if err := makeTop(o.FS, o.Path, o.Owner, o.Group); err != nil {
			return nil, fmt.Errorf("make mirror: %w", err)
		}
	}
	top, err := o.openTop()
	if err != nil {
		return nil, err
	}
	r := &Root{Options: o, Dir: top}
	err = r.openMarker()
	foreign := errors.Is(err, errForeign)
	outdated := errors.Is(err, fs.ErrNotExist) || (err == nil && r.ID != o.Header.ID)
	if (o.TakeOver && foreign) || (o.Renew && outdated) {
		err = r.replaceMarker()
	}
	r.HadMarker = r.HadMarker && !o.TakeOver // after a reset the files that are there count as edits
	switch {
	case err == nil && !fresh && r.ID != o.Header.ID:
		err = o.halt("its marker is of another mirror")
	case errors.Is(err, fs.ErrNotExist):
		err = o.halt("its marker %s is gone: it was emptied, or is another directory", layout.Marker)
	case errors.Is(err, errForeign):
		err = o.halt("%s", err)
	case err != nil:
		err = fmt.Errorf("open mirror %s: %w", o.Path, err)
	}
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	return r, nil
}

// OpenMounted is Open, with a HaltError that says so if the mount of the journal's header is gone. A mirror that has written to the
// directory in this run also halts at a read-only copy of it: that has the right marker, but no change could reach it.
func OpenMounted(o Options, hasWritten bool) (*Root, error) {
	r, err := Open(o)
	mount := o.Header.Mount
	if mount == "" || o.FS.MountPoint(mount) == mount {
		return r, err
	}
	unbound := o.FS.ReadOnly(o.Path)
	if err == nil && unbound && hasWritten {
		r, err = nil, errors.Join(o.halt("the directory is read-only"), r.Close())
	}
	halt, halted := errors.AsType[*HaltError](err)
	if !halted {
		return r, err
	}
	halt.Unbound = unbound
	halt.Reason += ", and nothing is mounted at " + mount + " any more"
	if unbound {
		halt.Reason += ". If a deployment replaced the directory, restart this service and do not reset the mirror: " +
			"ReadWritePaths= of systemd stays with the old directory, unless it names the one above"
	}
	return nil, err
}

// makeTop makes the root of a mirror and those above it that are missing, whatever the umask, so that the owner of the files
// can come to them.
func makeTop(d fsys.FS, dir string, owner, group int) error {
	if _, err := d.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if up := filepath.Dir(dir); up != dir {
		if err := makeTop(d, up, -1, -1); err != nil {
			return err
		}
	}
	if err := d.MkdirAll(dir, tree.DirMode); err != nil {
		return err
	}
	made, err := d.OpenDir(dir)
	if err != nil {
		return err
	}
	return errors.Join(made.SetAttrs(owner, group, tree.DirMode), made.Close())
}

// openTop opens the directory if it is one.
func (o *Options) openTop() (fsys.Dir, error) {
	before, err := o.FS.Lstat(o.Path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, o.halt("the directory is gone")
	case err != nil:
		return nil, fmt.Errorf("open mirror: %w", err)
	case before.Mode()&fs.ModeSymlink != 0:
		behind := fsys.Resolve(o.Path)
		return nil, &HaltError{Dir: o.Path, Reason: "it is a symbolic link; mirror the directory behind it instead: " + behind, Journal: o.Journal, Behind: behind}
	case !before.IsDir():
		return nil, o.halt("it is no directory")
	}
	top, err := o.FS.OpenDir(o.Path)
	if err != nil {
		return nil, fmt.Errorf("open mirror: %w", err)
	}
	return top, nil
}

var errForeign = errors.New("its marker is not one of this mirror")

// openMarker opens, locks and reads the marker. It makes one if there is none and the journal is new.
func (r *Root) openMarker() (err error) {
	fresh := r.Header.ID == ""
	info, err := r.Dir.Lstat(layout.Marker)
	r.HadMarker = fresh && err == nil
	if fresh && errors.Is(err, fs.ErrNotExist) {
		if r.ReadOnly {
			return nil
		}
		err = r.makeMarker("")
		if err == nil {
			info, err = r.Dir.Lstat(layout.Marker)
		}
	}
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%w: no regular file", errForeign)
	}
	open, flag := r.Dir.OpenLocked, os.O_RDWR // NFS and SMB lock only what is open for writing
	if r.ReadOnly {
		open, flag = r.Dir.Open, os.O_RDONLY
	}
	f, err := open(layout.Marker, flag, 0)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		f, err = open(layout.Marker, os.O_RDONLY, 0) // a mirror that only publishes may not write here
	}
	if err != nil {
		return err
	}
	m, old, err := readMarker(f, info, r.Prefix)
	if err != nil {
		_ = f.Close() // nothing was written
		return err
	}
	if reach := r.Reach.recorded(r.Prefix); (old || !m.Reach.equal(reach)) && !r.ReadOnly {
		err := r.makeMarker(m.ID)
		if err == nil {
			return errors.Join(f.Close(), r.openMarker())
		}
		if !m.Reach.covers(reach) { // else it stays as it is: we may not write here
			return errors.Join(fmt.Errorf("record the new mode or patterns in %s: %w", layout.Marker, err), f.Close())
		}
	}
	r.marker, r.ID = f, m.ID
	return nil
}

// PeekMarker returns the ID in the marker of an open directory, and takes no lock. The options must have a header.
func PeekMarker(o Options, dir fsys.Dir) (id string, err error) {
	o.ReadOnly = true
	r := Root{Options: o, Dir: dir}
	if err := r.openMarker(); err != nil {
		return "", err
	}
	_ = r.marker.Close() // opened for reading
	return r.ID, nil
}

// replaceMarker puts the marker of the journal in place of what is there.
func (r *Root) replaceMarker() error {
	if r.ReadOnly {
		r.ID = r.Header.ID
		return nil
	}
	other := r.marker // of the same prefix, from another host; locked until ours is in its place
	r.marker = nil
	err := r.makeMarker(r.Header.ID)
	if err == nil {
		err = r.openMarker()
	}
	if other != nil {
		err = errors.Join(err, other.Close())
	}
	return err
}

// readMarker reads a marker. Old reports whether it is none that every program takes for a comment.
func readMarker(f fsys.File, before fs.FileInfo, prefix string) (m marker, old bool, err error) {
	opened, err := f.Stat()
	if err != nil {
		return m, false, err
	}
	if !fsys.SameFile(before, opened) {
		return m, false, tree.ErrChanged
	}
	b, err := io.ReadAll(io.LimitReader(f, maxMarker))
	if err != nil {
		return m, false, err
	}
	text, comment := bytes.CutPrefix(b, []byte(markerComment))
	if json.Unmarshal(text, &m) != nil || m.ID == "" {
		return m, false, fmt.Errorf("%w: unreadable", errForeign)
	}
	if m.Prefix != prefix {
		return m, false, fmt.Errorf("%w: it mirrors %s, not %s", errForeign, m.Prefix, prefix)
	}
	return m, !comment, nil
}

// makeMarker puts a marker in place, with a new ID if none is given.
func (r *Root) makeMarker(id string) error {
	text, err := json.Marshal(marker{cmp.Or(id, layout.RandomHex(16)), r.Prefix, r.Reach.recorded(r.Prefix)})
	if err != nil {
		return err
	}
	// It is written under another name first: half a marker, left by a crash, would halt the mirror until somebody removes it. If another
	// process does the same at this moment, one of the two will find that its marker is gone.
	temp := layout.TempName()
	f, err := r.Dir.Open(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Concat([]byte(markerComment), text, []byte("\n")))
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		fault.Point("mirror.marker-written")
		err = r.Dir.Rename(temp, r.Dir, layout.Marker)
	}
	if err != nil {
		return errors.Join(err, r.Dir.Remove(temp))
	}
	return errors.Join(r.Dir.Sync(), fsys.SyncDir(r.FS, filepath.Dir(r.Path)))
}

// Check returns an error unless the open root is still the one at its path, with its marker.
func (r *Root) Check() error {
	open, err := r.Dir.Stat()
	if err != nil {
		return fmt.Errorf("check mirror: %w", err)
	}
	named, err := r.FS.Lstat(r.Path)
	if err != nil || !fsys.SameFile(open, named) {
		return r.halt("the directory was taken away or replaced")
	}
	held, err := r.marker.Stat()
	if err != nil {
		return fmt.Errorf("check mirror: %w", err)
	}
	found, err := r.Dir.Lstat(layout.Marker)
	if err != nil || !fsys.SameFile(held, found) {
		r.Unmarked = fsys.Inode(open)
		return r.halt("its marker %s is gone", layout.Marker)
	}
	return nil
}
