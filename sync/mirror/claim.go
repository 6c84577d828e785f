package mirror

import (
	"errors"
	"path"
	"path/filepath"

	"syncagent/sync/mirror/internal/check"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/statedir"
)

// A marker claims a directory or a file, also while its mirror is stopped. When the mirror ends for good, the marker is released and
// stays, since the files may be secrets that a mirror above must not publish. The journal stays too, so the same mirror knows its files again.

// Claim says what a mirror or template has of a path.
type Claim uint8

// The kinds of Claim.
const (
	Unclaimed       Claim = iota
	ClaimsFile            // it shares the directory with others
	ClaimsDirectory       // a mirror of a directory below it halts
)

// ClaimAt returns the claim on an absolute path, by the markers there.
func ClaimAt(target string) Claim {
	holds := func(m rootdir.Marker) bool { return m.ID != "" && !m.Released }
	switch {
	case holds(rootdir.MarkerAt(target, "")):
		return ClaimsDirectory
	case holds(rootdir.MarkerAt(filepath.Split(target))):
		return ClaimsFile
	}
	return Unclaimed
}

// EndClaim lets other mirrors use the directory or file of a mirror that has ended for good. Source is the prefix or value that it has
// mirrored, and empty for a template. The mirror of a value shares its directory when it runs again, unless its files are still in
// a generation of swap; see Single. A directory that the mirror has made and never filled is removed.
func EndClaim(stateDir, source, target string) error {
	journalPath := statedir.JournalPath(stateDir, filepath.Clean(target))
	check.RemoveScratches(journalPath) // a check that was killed has left a copy of the files
	j, err := journal.Peek(fsys.OS{}, journalPath)
	if err != nil {
		return err
	}
	now := j.Summary()
	head, file := now.Header, statedir.FileOf(journalPath, now.Header.Dir, filepath.Base(target))
	if state := statedir.Of(fsys.OS{}, journalPath); head.ID == "" && state.HasFlag(flagAwaited) {
		return state.SetFlag(flagAwaited, false)
	}
	if head.ID == "" {
		return nil
	}
	single := Single{StateDir: stateDir, Path: source, File: filepath.Join(head.Dir, path.Base(source))}
	if file == "" && head.Prefix == source {
		return errors.Join(removeUnfilled(journalPath), rootdir.Release(head.Dir, "", head.ID))
	}
	if source == "" || head.Prefix == source || file == single.name() {
		return rootdir.Release(head.Dir, file, head.ID)
	}
	if file != "" || !single.hasJournalOf(head.Dir) { // it is the journal of another mirror
		return nil
	}
	if err := rootdir.Release(head.Dir, "", head.ID); err != nil || now.Generation != "" {
		return err
	}
	_, err = single.moveJournal(head.Dir, single.File)
	if errors.Is(err, ErrBusy) {
		return nil
	}
	return err
}

// isObsolete reports whether a journal is that of a mirror which has made way for this one. A mirror that publishes also forgets its own
// files if another one has had the directory meanwhile: they are no edits, and their absence is no delete.
func (m *Mirror) isObsolete(j *journal.Journal) bool {
	head := j.Summary().Header
	if head.ID == "" {
		return false
	}
	if m.o.Value && head.Dir != m.o.Dir { // it has waited for its value in a directory that is gone
		return true
	}
	marker := rootdir.MarkerAt(m.o.Dir, m.o.File)
	if !marker.YieldsTo(m.rootOptions(j)) {
		return false
	}
	if marker.ID == head.ID {
		return head.Prefix != m.o.Prefix || marker.Value != m.o.Value
	}
	return m.disk.MountPoint(m.o.Dir) == head.Mount && (head.Prefix != m.o.Prefix || m.o.publishes())
}
