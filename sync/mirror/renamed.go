package mirror

import (
	"errors"
	"fmt"
	"slices"

	"syncagent/internal/record"
	"syncagent/internal/selfpath"
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
	"syncagent/sync/mirror/internal/savepoint"
	"syncagent/sync/mirror/internal/statedir"
)

// A mirror halts in a directory of another prefix. But a prefix with the name of the host changes when a rebuilt host gets its old
// name back, and nobody is there to reset the mirror. See Options.Pattern.

// formerPrefix returns the prefix of the directory if it is this mirror's for another name of the host, and else nothing.
func (m *Mirror) formerPrefix() string {
	if !selfpath.In(m.o.Pattern) {
		return ""
	}
	found := rootdir.MarkerAt(m.o.Dir, m.o.File).Prefix
	if found == m.o.Prefix || !selfpath.Matches(m.o.Pattern, found) {
		return ""
	}
	return found
}

// leaveFormerPrefix makes such a directory an ordinary one. Its files stay, except those that nothing would remove at their expiry. The
// marker goes last, so that the next start finishes what a crash has interrupted.
func (m *Mirror) leaveFormerPrefix(j *journal.Journal) error {
	former := m.formerPrefix()
	if former == "" {
		return nil
	}
	o := m.rootOptions(journal.Empty())
	o.Prefix = former
	root, err := rootdir.Open(o) // for its lock
	if err != nil {
		return err
	}
	defer root.Close() //nolint:errcheck // the directory is synced below
	var expiring []string
	j.EachBase(func(path string, b plan.Base) {
		if !b.Expires.IsZero() && m.o.Mode != ModePush {
			expiring = append(expiring, path)
		}
	})
	if len(expiring) > 0 {
		if err := endUnedited(j, savepoint.Root{Dir: m.o.Dir, File: m.o.File}, expiring, removeLeftover); err != nil {
			return err
		}
	}
	if err := j.StartOver(); err != nil {
		return err
	}
	if m.o.File != "" { // a mirror around it would publish a file without a marker
		err = root.Release()
	} else {
		err = errors.Join(root.Dir.Remove(layout.Marker), root.Dir.Sync())
	}
	if err != nil {
		return fmt.Errorf("give up %s in %s: %w", former, m.o.Dir, err)
	}
	m.o.Log.Info("the mirror starts over with the present name of this host", "dir", m.o.Dir, "prefix", m.o.Prefix, "before", former)
	return nil
}

// HasFiles reports whether the mirror of a directory keeps files of values at or below a prefix, by its journal.
func HasFiles(stateDir, dir, prefix string) bool {
	j, err := journal.Peek(fsys.OS{}, statedir.JournalPath(stateDir, dir))
	if err != nil {
		return false // the mirror meets the error too, and changes nothing
	}
	above := j.Summary().Header.Prefix
	return slices.ContainsFunc(filesOf(j), func(path string) bool { return record.Covers(prefix, record.Join(above, path)) })
}
