// Package rootdir opens the directory of a mirror, and makes sure that it is the one in the journal. A marker file in it has the
// mirror's ID and prefix, and its lock keeps a second process out. A directory that does not fit keeps its files, and gives a
// HaltError. Open may wait half a second for the lock.
package rootdir

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"syncagent/internal/alarmcode"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// MarkedAbove returns the nearest directory above dir that is the root of a mirror, if there is one.
func MarkedAbove(d fsys.FS, dir string) string {
	for up := filepath.Dir(dir); up != dir; dir, up = up, filepath.Dir(up) {
		if _, err := d.Lstat(filepath.Join(up, layout.Marker)); err == nil && !MarkerAt(up, "").Released {
			return up
		}
	}
	return ""
}

// HaltError says why a directory cannot be used until an operator acts.
type HaltError struct {
	Dir     string
	Reason  string
	Journal string // removing this file resets the mirror, which then owns no file in Dir
	Behind  string // where Dir leads if it is a symbolic link
	Unbound bool   // a new directory has the name, without the bind mount that made the old one writable
}

// CauseOf returns the cause of a halt, see package alarmcode.
func CauseOf(err error) string {
	halt, ok := errors.AsType[*HaltError](err)
	switch {
	case !ok:
		return ""
	case halt.Unbound:
		return alarmcode.CauseUnbound
	case halt.Behind != "":
		return alarmcode.CauseLink
	}
	return alarmcode.CauseReplaced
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
	Value        bool           // see Marker
	Publishes    bool           // the mirror writes files to the store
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
	Made      bool   // Open has made the directory
	Unmarked  uint64 // its inode, if it is still at its path but without its marker

	locksAsReader bool // the marker could not be opened for writing
	wroteMarker   bool // since Open began
	reused        bool // see Marker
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
	if !o.ReadOnly { // even if this mirror halts: its application may still run
		makeMarkersReadable(o.Path)
	}
	if own, _ := o.FS.(fsys.OS); !own.Shared() { // a file may have the name of one above
		if up := MarkedAbove(o.FS, o.Path); up != "" {
			return nil, o.halt("it lies in %s, which is a mirror itself; if that one has ended for good, remove %s", up, filepath.Join(up, layout.Marker))
		}
	}
	_, err := o.FS.Lstat(o.Path)
	makes := fresh && errors.Is(err, fs.ErrNotExist)
	if makes {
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
	r := &Root{Options: o, Dir: top, Made: makes}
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
		err = o.halt("its marker %s is gone: it was emptied, or is another directory", o.markerName())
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
		return r.halt("its marker %s is gone", r.markerName())
	}
	return nil
}
