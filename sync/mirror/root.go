package mirror

import (
	"bytes"
	"cmp"
	"context"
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
	"syncagent/internal/pause"
)

// markerName is the file that guards the root of a mirror. Its one line is a comment for programs that read every file of a
// directory, as logrotate does.
const (
	markerName    = ours + "-mirror"
	markerComment = "# "
)

// marker is its content.
type marker struct {
	ID     string `json:"id"`
	Prefix string `json:"prefix"`
}

// HaltError says why a mirror does nothing until somebody acts: its root is not the directory that it mirrored into before.
// Nothing in it was touched.
type HaltError struct {
	Dir     string
	Reason  string
	Journal string // file without which the mirror starts anew, as the owner of nothing there
	Behind  string // where Dir leads if it is a symbolic link
}

func (e *HaltError) Error() string { return fmt.Sprintf("mirror %s: halted: %s", e.Dir, e.Reason) }

// Is makes errors.Is(err, ErrHalted) true.
func (e *HaltError) Is(target error) bool { return target == ErrHalted }

// rootOptions says how to open the root of a mirror.
type rootOptions struct {
	disk         disk
	dir, prefix  string
	owner, group int
	head         header // of the journal; without an ID the directory is made, or what is there taken over
	journal      string // its path, for messages
	takeOver     bool   // also the directory of another mirror that does not run
	renew        bool   // make the marker of the journal again
	readOnly     bool   // change nothing, and take no lock
}

// root is an open and locked root directory.
type root struct {
	rootOptions
	r        folder
	marker   file // held open: the lock ends with it
	id       string
	known    bool   // it had its marker before this mirror began its journal
	unmarked uint64 // its inode, if it is still at its path but without its marker
}

func (r *root) close() (err error) {
	if r.marker != nil {
		err = r.marker.Close()
	}
	return errors.Join(err, r.r.Close())
}

// halt returns a HaltError.
func (o *rootOptions) halt(reason string, args ...any) error {
	return &HaltError{Dir: o.dir, Reason: fmt.Sprintf(reason, args...), Journal: o.journal}
}

// openRoot opens the directory that the journal's header names. Without a header it makes the directory, or takes over what is there.
// Errors that somebody has to act on are HaltErrors. ErrBusy: another process mirrors into it. With readOnly there may be no root
// yet, which is nil then.
func openRoot(o rootOptions) (*root, error) {
	fresh := o.head.ID == ""
	if !fresh && o.head.Prefix != o.prefix {
		return nil, o.halt("it mirrors %s, not %s", o.head.Prefix, o.prefix)
	}
	if own, _ := o.disk.(osDisk); own.mark == "" { // a file may have the name of one above
		if up := markedAbove(o.disk, o.dir); up != "" {
			return nil, o.halt("it lies in %s, which is a mirror itself", up)
		}
	}
	if _, err := o.disk.Lstat(o.dir); fresh && errors.Is(err, fs.ErrNotExist) {
		if o.readOnly {
			return nil, nil
		}
		if err := makeTop(o.disk, o.dir, o.owner, o.group); err != nil {
			return nil, fmt.Errorf("make mirror: %w", err)
		}
	}
	top, err := o.openTop()
	if err != nil {
		return nil, err
	}
	r := &root{rootOptions: o, r: top}
	err = r.openMarker()
	if o.takeOver && errors.Is(err, errForeign) || o.renew && (errors.Is(err, fs.ErrNotExist) || err == nil && r.id != o.head.ID) {
		err = r.replaceMarker()
	}
	r.known = r.known && !o.takeOver // after a reset the files that are there count as edits
	switch {
	case err == nil && !fresh && r.id != o.head.ID:
		err = o.halt("its marker is of another mirror")
	case errors.Is(err, fs.ErrNotExist):
		err = o.halt("its marker %s is gone: it was emptied, or is another directory", markerName)
	case errors.Is(err, errForeign):
		err = o.halt("%s", err)
	case err != nil:
		err = fmt.Errorf("open mirror %s: %w", o.dir, err)
	}
	if err != nil {
		return nil, errors.Join(err, r.close())
	}
	return r, nil
}

// makeTop makes the root of a mirror and those above it that are missing, whatever the umask, so that the owner of the files
// can come to them.
func makeTop(d disk, dir string, owner, group int) error {
	if _, err := d.Lstat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if up := filepath.Dir(dir); up != dir {
		if err := makeTop(d, up, -1, -1); err != nil {
			return err
		}
	}
	if err := d.MkdirAll(dir, dirMode); err != nil {
		return err
	}
	made, err := d.Folder(dir)
	if err != nil {
		return err
	}
	return errors.Join(made.SetAttrs(owner, group, dirMode), made.Close())
}

// openTop opens the directory if it is one.
func (o *rootOptions) openTop() (folder, error) {
	before, err := o.disk.Lstat(o.dir)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, o.halt("the directory is gone")
	case err != nil:
		return nil, fmt.Errorf("open mirror: %w", err)
	case before.Mode()&fs.ModeSymlink != 0:
		behind := resolve(o.dir)
		return nil, &HaltError{o.dir, "it is a symbolic link; mirror the directory behind it instead: " + behind, o.journal, behind}
	case !before.IsDir():
		return nil, o.halt("it is no directory")
	}
	top, err := o.disk.Folder(o.dir)
	if err != nil {
		return nil, fmt.Errorf("open mirror: %w", err)
	}
	return top, nil
}

var errForeign = errors.New("its marker is not one of this mirror")

// openMarker opens, locks and reads the marker. It makes one if there is none and the journal is new.
func (r *root) openMarker() (err error) {
	fresh := r.head.ID == ""
	info, err := r.r.Lstat(markerName)
	r.known = fresh && err == nil
	if fresh && errors.Is(err, fs.ErrNotExist) {
		if r.readOnly {
			return nil
		}
		err = r.makeMarker("")
		if err == nil {
			info, err = r.r.Lstat(markerName)
		}
	}
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return fmt.Errorf("%w: no regular file", errForeign)
	}
	open, flag := r.r.OpenLocked, os.O_RDWR // NFS and SMB lock only what is open for writing
	if r.readOnly {
		open, flag = r.r.Open, os.O_RDONLY
	}
	f, err := open(markerName, flag, 0)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS) {
		f, err = open(markerName, os.O_RDONLY, 0) // a mirror that only publishes may not write here
	}
	if err != nil {
		return err
	}
	m, old, err := readMarker(f, info, r.prefix)
	if err != nil {
		_ = f.Close() // nothing was written
		return err
	}
	if old && !r.readOnly && r.makeMarker(m.ID) == nil { // where we may not write, it stays as it is
		return errors.Join(f.Close(), r.openMarker())
	}
	r.marker, r.id = f, m.ID
	return nil
}

// replaceMarker puts the marker of the journal in place of what is there.
func (r *root) replaceMarker() error {
	if r.readOnly {
		r.id = r.head.ID
		return nil
	}
	other := r.marker // of the same prefix, from another host; locked until ours is in its place
	r.marker = nil
	err := r.makeMarker(r.head.ID)
	if err == nil {
		err = r.openMarker()
	}
	if other != nil {
		err = errors.Join(err, other.Close())
	}
	return err
}

// readMarker reads a marker. Old reports whether it is none that every program takes for a comment.
func readMarker(f file, before fs.FileInfo, prefix string) (m marker, old bool, err error) {
	opened, err := f.Stat()
	if err != nil {
		return m, false, err
	}
	if !sameFile(before, opened) {
		return m, false, errSwapped
	}
	b, err := io.ReadAll(io.LimitReader(f, 4096))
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
func (r *root) makeMarker(id string) error {
	text, err := json.Marshal(marker{cmp.Or(id, randomHex(16)), r.prefix})
	if err != nil {
		return err
	}
	// It is written under another name first: half a marker, left by a crash, would halt the mirror until somebody removes it. If another
	// process does the same at this moment, one of the two will find that its marker is gone.
	temp := tempName()
	f, err := r.r.Open(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o644)
	if err != nil {
		return err
	}
	_, err = f.Write(slices.Concat([]byte(markerComment), text, []byte("\n")))
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil {
		fault.Point("mirror.marker-written")
		err = r.r.Rename(temp, r.r, markerName)
	}
	if err != nil {
		return errors.Join(err, r.r.Remove(temp))
	}
	return errors.Join(r.r.Sync(), syncDir(r.disk, filepath.Dir(r.dir)))
}

// check returns an error unless the open root is still the one at its path, with its marker.
func (r *root) check() error {
	open, err := r.r.Stat()
	if err != nil {
		return fmt.Errorf("check mirror: %w", err)
	}
	named, err := r.disk.Lstat(r.dir)
	if err != nil || !sameFile(open, named) {
		return r.halt("the directory was taken away or replaced")
	}
	held, err := r.marker.Stat()
	if err != nil {
		return fmt.Errorf("check mirror: %w", err)
	}
	found, err := r.r.Lstat(markerName)
	if err != nil || !sameFile(held, found) {
		r.unmarked = inode(open)
		return r.halt("its marker %s is gone", markerName)
	}
	return nil
}

// continuation says how a mirror continues whose directory has lost its marker or was replaced. Builds and deployments do that, with
// `git clean -fdx`, `rsync --delete`, `mv` or a link to the release in force.
type continuation uint8

const (
	halts      continuation = iota // it may be a foreign directory, or the place of one that is not mounted
	continues                      // it is plainly the same directory, or the next release: the marker is made again
	startsOver                     // as the owner of nothing there: nothing can be lost
)

// continuation returns how the mirror can continue in its directory as it is now.
func (m *Mirror) continuation(j *journal) continuation {
	head := j.now().header
	if head.ID == "" || head.Mount == "" || m.disk.MountPoint(head.Mount) != head.Mount {
		return halts // if a mount is missing, the file system in which it lay is not mounted at the same place
	}
	empty := halts
	if m.o.Mode == ModePull { // as after a reboot, in memory or in the layer of a container
		empty = startsOver
	}
	info, err := m.disk.Lstat(m.o.Dir)
	if errors.Is(err, fs.ErrNotExist) {
		return empty
	}
	if err != nil || !info.IsDir() {
		return halts
	}
	top, err := m.disk.Folder(m.o.Dir)
	if err != nil {
		return halts
	}
	defer top.Close() //nolint:errcheck // opened for reading
	entries, err := top.Entries()
	if err != nil || len(entries) == 0 {
		return empty
	}
	found := root{rootOptions: m.rootOptions(j), r: top}
	found.readOnly = true
	err = found.openMarker()
	if err == nil {
		_ = found.marker.Close() // opened for reading
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) || err == nil && found.id == head.ID || m.disk.MountPoint(m.o.Dir) != head.Mount {
		return halts
	}
	share := m.shareThere(j)
	released := head.Real != "" && resolve(m.o.Dir) != head.Real // a link in the path leads elsewhere now
	switch {
	case !m.swaps() && (m.unmarked.Load() == inode(info) || inode(info) == head.Inode && share > 0): // one that is made anew may get the same inode
		return continues
	case m.o.Mode == ModePull && (share > 0.5 || released), m.o.Mode == ModeBoth && released:
		return startsOver
	case m.o.Mode != ModePull && (share > 0.5 || released):
		return continues
	}
	return halts
}

// shareThere returns which part of the mirror's files, by their names, is in its directory.
func (m *Mirror) shareThere(j *journal) float64 {
	all, there := 0, 0
	j.eachFile(func(path string) {
		all++
		if info, err := m.disk.Lstat(filepath.Join(m.o.Dir, path)); err == nil && !info.IsDir() {
			there++
		}
	})
	return float64(there) / float64(max(all, 1))
}

func inode(info fs.FileInfo) uint64 { return fingerprintOf(info).inode }

// rootOptions returns how to open the mirror's directory as it was last.
func (m *Mirror) rootOptions(j *journal) rootOptions {
	return rootOptions{
		disk: m.disk, dir: m.o.Dir, prefix: m.o.Prefix, owner: m.owner, group: m.group, head: j.now().header, journal: j.path,
	}
}

// openRoot opens the mirror's directory. If the mirror is to start anew, it forgets first what it wrote.
func (m *Mirror) openRoot(j *journal) (*root, error) {
	m.mu.Lock()
	asked := m.reset
	m.reset = false
	m.mu.Unlock()
	how := m.continuation(j)
	if asked || j.removed() || how == startsOver {
		m.o.Log.Info("the mirror starts anew, as the owner of nothing in its directory", "dir", m.o.Dir, "asked", asked)
		if err := j.startOver(); err != nil {
			return nil, err
		}
	}
	o := m.rootOptions(j)
	o.takeOver, o.renew = asked, how == continues
	r, err := openRoot(o)
	var halt *HaltError
	if mount := o.head.Mount; errors.As(err, &halt) && mount != "" && m.disk.MountPoint(mount) != mount {
		halt.Reason += ", and nothing is mounted at " + mount + " any more"
	}
	return r, err
}

// header returns the first line of the journal for the directory as it is now.
func (s *session) header() (h header, err error) {
	info, err := s.root.r.Stat()
	if err != nil {
		return h, fmt.Errorf("open mirror: %w", err)
	}
	return header{
		Format: journalFormat, ID: s.root.id, Prefix: s.m.o.Prefix, Dir: s.m.o.Dir, Mount: s.m.disk.MountPoint(s.m.o.Dir),
		Real: resolve(s.m.o.Dir), Inode: inode(info),
	}, nil
}

// noteRoot records in the journal where the directory is, if that changed.
func (s *session) noteRoot() error {
	h, err := s.header()
	if err != nil || h == s.j.now().header {
		return err
	}
	return s.j.append(line{Mirror: &h})
}

// PreviewReset returns what the mirror would do after Reset. Errors: ErrHalted if it would stay halted; those of Preview.
func (m *Mirror) PreviewReset(ctx context.Context) ([]Step, error) {
	return m.preview(ctx, &journal{path: m.journalPath, log: m.o.Log, ledger: newLedger()}, true, false)
}

// Reset has a halted mirror start anew with its directory as it is now, as the owner of nothing in it. Depending on the mode
// it writes the files of the source there, or puts those of the directory; it removes nothing on either side. It reports
// whether the mirror was halted; if not, nothing happens.
func (m *Mirror) Reset() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.status.State != StateHalted {
		return false
	}
	m.reset = true
	pause.Wake(m.wake)
	return true
}
