package mirror

import (
	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// A journal can be lost while the directory stays: the disk of data_dir was replaced, or the host was installed anew. The
// marker in the directory shows that. Its files may then be of any age, and must not count as edits. The new journal names
// them as adopted, with their hashes and without a version. The source decides about each path as soon as it knows all of them.
//
// The first run in ModeBoth adopts the files, too: what a package has just installed is newer than any value, and still no edit.
// They enter the journal without a version, so that holds after a restart or a rollback, too.

// begin writes the first line of the journal. First says that the mirror has not started over.
func (s *session) begin(first bool) error {
	h, err := s.header()
	if err != nil {
		return err
	}
	n := journal.Record{Mirror: &h}
	awaited := s.state.HasFlag(flagAwaited)
	if s.guarded && s.j.Summary().Fill == journal.Filled && !awaited {
		n.Fill = new(journal.FirstFill)
	}
	if err := s.adoptFiles(&n, first); err != nil {
		return err
	}
	if s.dir.root.HadMarker {
		s.o.Log.Warn("the mirror has lost its journal and compares what is in the directory", "dir", s.o.Dir, "files", len(n.Base))
	}
	if err := s.j.Append(n); err != nil || !awaited {
		return err
	}
	return s.state.SetFlag(flagAwaited, false)
}

// adoptFiles adds the files in the directory to the first line of the journal, and the live generation if the mirror swapped.
func (s *session) adoptFiles(n *journal.Record, first bool) error {
	lost := s.dir.root.HadMarker
	if !lost && !first {
		return nil
	}
	if !lost && s.o.Mode == ModePull {
		return s.adoptFormer(n)
	}
	if s.o.Mode == ModePush { // there, the directory decides
		return nil
	}
	if to, err := s.dir.root.Dir.Readlink(layout.LiveLink); err == nil && layout.IsGeneration(to) {
		live, err := openGeneration(s.dir.root.Dir, to)
		if err != nil {
			return err
		}
		if live != nil {
			defer live.Close() //nolint:errcheck // opened for reading
			n.Swap, n.Done = &journal.Swap{Dir: to}, &journal.Outcome{}
			defer s.dir.lookInto(live)()
		}
	}
	if s.o.swaps() && n.Swap == nil { // it never showed anything: files in the root are not its own
		return nil
	}
	if s.o.File != "" {
		s.todo.mark(s.o.File)
	} else if err := s.markBelow("."); err != nil {
		return err
	}
	for path := range s.todo.marked() {
		if !s.filter.Takes(path) || !lost && s.leavesOut(path, false) {
			continue
		}
		i := plan.Item{Path: path}
		err := s.dir.files().Observe(&i)
		if err == nil && i.OnDisk.Kind == plan.Regular {
			var b plan.Base
			b, err = s.dir.files().Sum(path, i.OnDisk.Fingerprint)
			if !lost {
				b.Found = i.OnDisk.ModTime
			}
			if err == nil {
				n.Base = append(n.Base, journal.NewFile(path, "", b))
			}
		}
		if err != nil && fsys.AffectsAll(err) {
			return err
		} // a file that cannot be read is compared as any other path
	}
	return nil
}
