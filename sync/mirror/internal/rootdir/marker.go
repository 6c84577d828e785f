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

	"syncagent/internal/sys/safepath"
	"syncagent/internal/test/fault"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// Everybody may read a marker, because applications read every file of their directories. So everybody can lock it, too. A mirror that
// finds only such a lock puts a new marker in place, which is private until the mirror has locked it.
const (
	privateMode  = 0o600
	readableMode = 0o644
)

// Marker is the content of the file layout.Marker.
type Marker struct {
	ID     string `json:"id"`
	Prefix string `json:"prefix"`
	Reach
	Value bool `json:"value,omitempty"` // its one file is a value as it is stored, and no template renders it
	// Reused says that its one file has had another source, whose content may still be there.
	Reused bool `json:"reused,omitempty"`
	layout.Tenure
}

// MarkerAt returns the marker of a directory or, if file is not empty, that of one file there. It is zero if it cannot be read.
func MarkerAt(dir, file string) Marker {
	f, err := safepath.Open(filepath.Join(dir, fsys.MarkerOf(file)))
	if err != nil {
		return Marker{}
	}
	defer f.Close()            //nolint:errcheck // opened for reading
	m, _, _ := decodeMarker(f) // zero after an error
	return m
}

// YieldsTo reports whether another mirror may replace a marker that is not locked. A template and the mirror of a value take a file over
// from each other, as a template and the mirror of a directory do.
func (m Marker) YieldsTo(o Options) bool { return m.ID != "" && (m.Released || m.Value != o.Value) }

// markerName returns the name of the marker on disk.
func (o *Options) markerName() string {
	disk, _ := o.FS.(fsys.OS)
	return disk.NameOnDisk(layout.Marker)
}

var errForeign = errors.New("its marker is not one of this mirror")

// openMarker opens, locks and reads the marker. It makes one if there is none and the journal is new.
func (r *Root) openMarker() error {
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
	f, m, old, err := r.lockMarker(info)
	if err != nil {
		return err
	}
	r.reused = r.Value && (m.Reused || !m.Value || m.Prefix != r.Prefix)
	// A marker on another file system may only show because a mount is missing.
	if m.YieldsTo(r.Options) && (fresh || m.ID == r.Header.ID || r.FS.MountPoint(r.Path) == r.Header.Mount) {
		r.marker = f
		if err := r.shieldFileOf(m); err != nil {
			return err
		}
		err := r.replaceMarker()
		r.HadMarker = fresh && m.Prefix == r.Prefix && m.Value == r.Value
		return err
	}
	if m.Prefix != r.Prefix {
		_ = f.Close() // nothing was written
		return fmt.Errorf("%w: it mirrors %s, not %s", errForeign, m.Prefix, r.Prefix)
	}
	reach := r.Reach.recorded(r.Prefix)
	ofOtherUser := r.locksAsReader && !r.wroteMarker // such a lock would not keep a second mirror out
	if (old || ofOtherUser || !m.Reach.equal(reach)) && !r.ReadOnly {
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

// lockMarker returns the open marker that info describes, and its content; see decodeMarker. With ReadOnly it takes no lock.
func (r *Root) lockMarker(info fs.FileInfo) (f fsys.File, m Marker, old bool, err error) {
	if !info.Mode().IsRegular() {
		return nil, m, false, fmt.Errorf("%w: no regular file", errForeign)
	}
	f, err = r.openLocked()
	if errors.Is(err, fsys.ErrBusy) && !fsys.Locked(r.Dir, layout.Marker) {
		info, err = r.leaveReader(info)
		if err == nil {
			f, err = r.openLocked()
		}
	}
	if err != nil {
		return nil, m, false, err
	}
	m, old, err = readMarker(f, info)
	if err != nil {
		_ = f.Close() // nothing was written
		return nil, m, false, err
	}
	if !r.ReadOnly {
		makeReadable(f, info)
	}
	return f, m, old, nil
}

func (r *Root) openLocked() (fsys.File, error) {
	if r.ReadOnly {
		return r.Dir.Open(layout.Marker, os.O_RDONLY, 0)
	}
	f, err := r.Dir.OpenLocked(layout.Marker, os.O_RDWR, 0) // NFS and SMB lock only what is open for writing
	r.locksAsReader = errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS)
	if r.locksAsReader {
		return r.Dir.OpenLocked(layout.Marker, os.O_RDONLY, 0) // a mirror that only publishes may not write here
	}
	return f, err
}

// leaveReader replaces a marker that a reader has locked by a copy, and describes that. The reader may be a mirror that cannot write
// here, so a marker stays unless this mirror could use it.
func (r *Root) leaveReader(info fs.FileInfo) (fs.FileInfo, error) {
	f, err := r.Dir.Open(layout.Marker, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close() //nolint:errcheck // opened for reading
	m, _, err := readMarker(f, info)
	if err != nil {
		return nil, err
	}
	if m.Prefix != r.Prefix && !m.YieldsTo(r.Options) {
		return nil, fmt.Errorf("%w: it mirrors %s, not %s", errForeign, m.Prefix, r.Prefix)
	}
	if err := r.writeMarker(m); err != nil {
		return nil, errors.Join(fsys.ErrBusy, err)
	}
	return r.Dir.Lstat(layout.Marker)
}

// makeReadable is for a file whose content has shown that it is a marker. The owner of the directory could give that name to a secret.
func makeReadable(f fsys.File, info fs.FileInfo) {
	if mode := info.Mode().Perm(); mode&0o044 != 0o044 {
		_ = f.Chmod(mode | readableMode) // it may be another user's, and some disks have no modes
	}
}

// makeMarkersReadable does so for the markers that earlier releases have left in a directory, as far as it can. Their own mirrors may
// never run again.
func makeMarkersReadable(path string) {
	dir, err := fsys.OS{}.OpenDir(path)
	if err != nil {
		return
	}
	defer dir.Close() //nolint:errcheck // opened for reading
	entries, _ := dir.Entries()
	for _, e := range entries {
		if !layout.IsMarker(e.Name()) {
			continue
		}
		info, err := dir.Lstat(e.Name())
		if err != nil || !info.Mode().IsRegular() {
			continue
		}
		f, err := dir.Open(e.Name(), os.O_RDONLY|syscall.O_NONBLOCK, 0)
		if err != nil {
			continue
		}
		if m, _, _ := readMarker(f, info); m.Prefix != "" {
			makeReadable(f, info)
		}
		_ = f.Close() // opened for reading
	}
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
	other := r.marker // locked until ours is in its place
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

// readMarker is decodeMarker for a file that must still be the one that before describes.
func readMarker(f fsys.File, before fs.FileInfo) (m Marker, old bool, err error) {
	opened, err := f.Stat()
	if err != nil {
		return m, false, err
	}
	if !fsys.SameFile(before, opened) {
		return m, false, tree.ErrChanged
	}
	return decodeMarker(f)
}

// decodeMarker reads a marker. Old reports that it lacks the sign of a comment.
func decodeMarker(from io.Reader) (m Marker, old bool, err error) {
	b, err := io.ReadAll(io.LimitReader(from, layout.MaxMarker))
	if err != nil {
		return m, false, err
	}
	text, comment := bytes.CutPrefix(b, []byte(layout.MarkerComment))
	if json.Unmarshal(text, &m) != nil || m.ID == "" {
		return Marker{}, false, fmt.Errorf("%w: unreadable", errForeign)
	}
	return m, !comment, nil
}

// makeMarker puts a marker in place, with a new ID if none is given.
func (r *Root) makeMarker(id string) error {
	return r.writeMarker(Marker{ID: cmp.Or(id, layout.RandomHex(16)), Prefix: r.Prefix, Reach: r.Reach.recorded(r.Prefix), Value: r.Value, Reused: r.reused})
}

func (r *Root) writeMarker(m Marker) error {
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	// It is written under another name first: half a marker, left by a crash, would halt the mirror until somebody removes it. If another
	// process does the same at this moment, one of the two will find that its marker is gone.
	temp := layout.TempName()
	f, err := r.Dir.Open(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, privateMode)
	if err != nil {
		return err
	}
	if m.Released { // no mirror is about to lock it
		_ = f.Chmod(readableMode) // some disks have no modes
	}
	_, err = f.Write(slices.Concat([]byte(layout.MarkerComment), text, []byte("\n")))
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		fault.Point("mirror.marker-written")
		err = r.Dir.Rename(temp, r.Dir, layout.Marker)
	}
	if err != nil {
		return errors.Join(err, r.Dir.Remove(temp))
	}
	r.wroteMarker = true
	return errors.Join(r.Dir.Sync(), fsys.SyncDir(r.FS, filepath.Dir(r.Path)))
}

// Release records in a marker that its mirror has ended for good; dir and file are as for MarkerAt. It does nothing if the marker has
// another ID, or if a mirror is running with it.
func Release(dir, file, id string) error {
	return withIdle(dir, file, id, (*Root).release)
}

// Release releases the marker of an open root.
func (r *Root) Release() error {
	return r.release(Marker{ID: r.ID, Prefix: r.Prefix, Reach: r.Reach.recorded(r.Prefix), Value: r.Value, Reused: r.reused})
}

func (r *Root) release(m Marker) error {
	m.Released = true
	return errors.Join(r.writeMarker(m), r.Dir.RemoveAll(layout.NextDir))
}

// Remove is like Release, but removes the marker.
func Remove(dir, file, id string) error {
	return withIdle(dir, file, id, func(r *Root, _ Marker) error { return errors.Join(r.Dir.Remove(layout.Marker), r.Dir.Sync()) })
}

func withIdle(dir, file, id string, change func(*Root, Marker) error) error {
	m := MarkerAt(dir, file)
	if id == "" || m.ID != id {
		return nil
	}
	o := Options{FS: fsys.SharedOS(file), Path: dir, Prefix: m.Prefix}
	top, err := o.openTop()
	if err != nil {
		return err
	}
	r := &Root{Options: o, Dir: top}
	defer r.Close() //nolint:errcheck // change syncs the directory
	info, err := top.Lstat(layout.Marker)
	if err != nil {
		return err
	}
	r.marker, m, _, err = r.lockMarker(info)
	switch {
	case errors.Is(err, fsys.ErrBusy):
		return nil
	case err != nil || m.ID != id:
		return err
	}
	return change(r, m)
}
