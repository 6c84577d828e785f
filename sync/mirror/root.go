package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/filter"
	"syncagent/internal/sys/pause"
	"syncagent/internal/sys/safepath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/rootdir"
)

// continuation says how a mirror continues whose directory has lost its marker or was replaced. Builds and deployments do that, with
// `git clean -fdx`, `rsync --delete`, `mv` or a link to the release in force.
type continuation uint8

const (
	halts      continuation = iota // it may be a foreign directory, or the place of one that is not mounted
	continues                      // it is plainly the same directory, or the next release: the marker is made again
	startsOver                     // as the owner of nothing there: nothing can be lost
)

// continuation returns how the mirror can continue in its directory as it is now.
func (m *Mirror) continuation(j *journal.Journal) continuation {
	head := j.Summary().Header
	if head.ID == "" || head.Mount == "" || m.disk.MountPoint(head.Mount) != head.Mount {
		return halts // if a mount is missing, the file system in which it lay is not mounted at the same place
	}
	if safepath.Check(m.o.Dir) != nil {
		return halts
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
	top, err := m.disk.OpenDir(m.o.Dir)
	if err != nil {
		return halts
	}
	defer top.Close() //nolint:errcheck // opened for reading
	entries, err := top.Entries()
	if err != nil || m.lacksFilesAmong(entries) {
		return empty
	}
	id, err := rootdir.PeekMarker(m.rootOptions(j), top)
	if err != nil && !errors.Is(err, fs.ErrNotExist) || err == nil && id == head.ID || m.disk.MountPoint(m.o.Dir) != head.Mount {
		return halts
	}
	share := m.shareThere(j)
	released := head.Real != "" && fsys.Resolve(m.o.Dir) != head.Real // a link in the path leads elsewhere now
	switch {
	case !m.o.swaps() && (m.unmarked.Load() == fsys.Inode(info) || fsys.Inode(info) == head.Inode && share > 0): // one that is made anew may get the same inode
		return continues
	case m.o.Mode == ModePull && (share > 0.5 || released), m.o.Mode == ModeBoth && released:
		return startsOver
	case m.o.Mode != ModePull && (share > 0.5 || released):
		return continues
	}
	return halts
}

// lacksFilesAmong reports whether a directory with these entries is as good as empty for the mirror. After a reboot has emptied it, the
// other mirrors that share it may have been faster. For a single value or a template only its own file counts, as in /run.
func (m *Mirror) lacksFilesAmong(entries []fs.DirEntry) bool {
	return !slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		switch name := e.Name(); {
		case name == layout.Marker, name == m.o.File, name == filter.OnlyName(m.o.Include):
			return true
		case m.o.File != "", strings.HasPrefix(name, layout.SharedPrefix):
			return false
		default:
			return rootdir.MarkerAt(m.o.Dir, name).ID == ""
		}
	})
}

// shareThere returns which part of the mirror's files, by their names, is in its directory.
func (m *Mirror) shareThere(j *journal.Journal) float64 {
	all, there := 0, 0
	j.EachFile(func(path string) {
		all++
		if info, err := m.disk.Lstat(filepath.Join(m.o.Dir, path)); err == nil && !info.IsDir() {
			there++
		}
	})
	return float64(there) / float64(max(all, 1))
}

// rootOptions returns how to open the mirror's directory as it was last.
func (m *Mirror) rootOptions(j *journal.Journal) rootdir.Options {
	reach := rootdir.Reach{Push: m.o.Mode == ModePush}
	if m.o.File == "" { // else the name of the marker says it
		reach.Include, reach.Exclude = m.filter.Patterns()
	}
	return rootdir.Options{
		FS: m.disk, Path: m.o.Dir, Prefix: m.o.Prefix, Header: j.Summary().Header, Journal: m.journalPath, Reach: reach,
		Value: m.o.Value, Publishes: m.o.publishes(),
	}
}

// openRoot opens the mirror's directory. If the mirror is to start anew, it forgets first what it wrote.
// Delayed says that a change would wait for a large value.
func (m *Mirror) openRoot(j *journal.Journal, use purpose, owner ids, delayed bool) (*rootdir.Root, error) {
	if err := m.leaveFormerPrefix(j); err != nil {
		return nil, err
	}
	asked := m.reset.Swap(false)
	how := m.continuation(j)
	if asked || j.Removed() || how == startsOver {
		m.o.Log.Info("the mirror starts anew, as the owner of nothing in its directory", "dir", m.o.Dir, "asked", asked)
		startOver := j.StartInNewDir
		if asked || j.Removed() {
			startOver = j.StartOver
		} else if m.o.canHoldBack() || delayed {
			startOver = j.StartRefill
		}
		if !asked {
			m.lost.remember(&m.o, j)
		}
		if err := m.noteLoss(use); err != nil {
			return nil, err
		}
		if err := startOver(); err != nil {
			return nil, err
		}
	}
	o := m.rootOptions(j)
	o.Owner, o.Group = owner.user, owner.group
	o.TakeOver, o.Renew = asked, how == continues
	return rootdir.OpenMounted(o, m.o.Mode != ModePush && m.board.isFilled())
}

// header returns the first line of the journal for the directory as it is now.
func (s *session) header() (h journal.Header, err error) {
	info, err := s.dir.root.Dir.Stat()
	if err != nil {
		return h, fmt.Errorf("open mirror: %w", err)
	}
	h = journal.Header{
		Format: journal.Format, ID: s.dir.root.ID, Prefix: s.o.Prefix, Dir: s.o.Dir, Mount: s.disk.MountPoint(s.o.Dir),
		Real: fsys.Resolve(s.o.Dir), Inode: fsys.Inode(info),
	}
	if isName(s.o.Owner) {
		h.User, h.UID = s.o.Owner, s.dir.ids.user
	}
	if isName(s.o.Group) {
		h.Group, h.GID = s.o.Group, s.dir.ids.group
	}
	return h, nil
}

// noteRoot records in the journal where the directory is and who owns the files, if that changed.
func (s *session) noteRoot() error {
	h, err := s.header()
	if err != nil || h == s.j.Summary().Header {
		return err
	}
	s.owner.follow(s.j.Summary().Header, h, s.j, s.dir.top)
	return s.j.Append(journal.Record{Mirror: &h})
}

// PreviewReset returns what the mirror would do after Reset. Errors: ErrHalted if it would stay halted; those of Preview.
func (m *Mirror) PreviewReset(ctx context.Context) ([]Step, error) {
	steps, _, err := m.preview(ctx, journal.Empty(), true, startsOver)
	return steps, err
}

// Reset has a halted mirror start anew with its directory as it is now, as the owner of nothing in it. Depending on the mode
// it writes the files of the source there, or puts those of the directory; it removes nothing on either side. It reports
// whether the mirror was halted; if not, nothing happens.
func (m *Mirror) Reset() bool {
	if m.Status().State != StateHalted {
		return false
	}
	m.reset.Store(true)
	pause.Wake(m.wake)
	return true
}

// withdraw takes the marker out of the directory of a mirror that has no files and does not run, so that another mirror can have it.
// With remove the directory goes as well, if it is empty then. In all other cases it does nothing.
func (m *Mirror) withdraw(remove bool) (err error) {
	root, err := rootdir.Open(rootdir.Options{FS: m.disk, Path: m.o.Dir, Prefix: cmp.Or(m.formerPrefix(), m.o.Prefix), ReadOnly: true})
	if err != nil || root == nil {
		return nil //nolint:nilerr // it is no directory of this mirror
	}
	defer root.Close() //nolint:errcheck // opened for reading
	if !root.HadMarker {
		return nil
	}
	j, err := journal.Open(m.disk, m.journalPath, m.o.Log)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, j.Close()) }()
	now := j.Summary()
	if j.FileCount() > 0 || now.Header.ID != root.ID && !rootdir.MarkerAt(m.o.Dir, m.o.File).Released {
		return nil
	}
	if now.Generation != "" { // an empty one
		err = errors.Join(root.Dir.RemoveAll(layout.LiveLink), root.Dir.RemoveAll(now.Generation))
	}
	if err := errors.Join(err, root.Dir.Remove(layout.Marker), j.StartOver()); err != nil {
		return fmt.Errorf("give up %s: %w", m.o.Dir, err)
	}
	if left, err := root.Dir.Entries(); err != nil || len(left) > 0 || !remove {
		return err
	}
	above, err := m.disk.OpenDir(filepath.Dir(m.o.Dir))
	if err != nil {
		return err
	}
	return errors.Join(above.Remove(filepath.Base(m.o.Dir)), above.Sync(), above.Close())
}
