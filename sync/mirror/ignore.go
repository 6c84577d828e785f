package mirror

import (
	"fmt"
	"path/filepath"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/journal"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
	"syncagent/sync/mirror/internal/rootdir"
)

// A path is ignored if the patterns exclude it, a template renders its file, or it is a second name of another path's file (see
// twins.go). The plan neither writes, removes, publishes nor deletes such a path, and drops its base.

const whyTwin = "another path differs only in case, and the file system has one file for both: rename one of them"

// excludes reports whether the patterns leave an item out. In ModeBoth a temporary name that the mirror has written stays its own,
// so that a delete in the source removes the file.
func (s *session) excludes(i plan.Item) bool {
	mayLeaveOut := s.o.Mode == ModePush || (s.o.Mode == ModeBoth && !i.HasBase)
	return !s.filter.Takes(i.Path) || (mayLeaveOut && s.leavesOut(i.Path, false))
}

// examine looks at the file of an item, unless the item is ignored. It ignores the item if a template renders the file.
func (s *session) examine(i *plan.Item) error {
	if i.Ignored {
		if i.HasDesired {
			s.todo.noteTaken(i.Path, whyTwin) // excluded paths are never desired
		}
		return nil
	}
	err := s.dir.observe(i)
	if err == nil {
		s.widerFiles.spare(i)
		s.closedKeys.spare(i)
	}
	// A template makes its marker before its file. Looking in the other order cannot miss one that starts just now.
	if !i.Unchanged() && s.isRendered(i.Path) {
		i.Ignored = true
		if i.HasDesired {
			s.todo.noteTaken(i.Path, fmt.Sprintf("a template renders this file, or it has a mirror of its own: delete or exclude the path; "+
				"if that is gone, remove the file and %s beside it", fsys.MarkerOf(layout.Name(i.Path))))
		}
		return nil
	}
	s.ledger.noteForced(i.Path, i.OnDisk.Forced)
	if i.Unchanged() {
		s.reportLostOwner(i.Path, i.Base.Kept)
	}
	return err
}

// isRendered reports whether a file belongs to a mirror of that file alone, as a template is. A rendered secret outlives its template,
// so a mirror that publishes goes by the marker. A mirror that pulls takes the name over once the template has stopped.
func (s *session) isRendered(path string) bool {
	if s.o.File != "" {
		return false
	}
	dir, err := s.dir.top.Open(layout.Parent(path))
	if err != nil {
		return false
	}
	marker := fsys.MarkerOf(layout.Name(path))
	_, err = dir.Lstat(marker)
	return err == nil && (s.o.publishes() && !s.wasFetched(path) || fsys.Locked(dir, marker))
}

// markFreed marks the paths whose files were taken by a service that has ended for good since, and reports whether there are any.
// No event says that.
func (s *session) markFreed() (freed bool) {
	for path := range s.todo.found().taken {
		if rootdir.MarkerAt(filepath.Split(filepath.Join(s.o.Dir, path))).Released && !s.isRendered(path) {
			s.todo.mark(path)
			freed = true
		}
	}
	return freed
}

// wasFetched reports whether a file with a marker of its own is a copy of the very value that this mirror would write.
func (s *session) wasFetched(path string) bool {
	if layout.Parent(path) != "." {
		return false
	}
	marker := rootdir.MarkerAt(s.o.Dir, path)
	return marker.Value && !marker.Reused && marker.Prefix == s.o.Prefix
}

// release drops the bases of files that are not the mirror's. No trigger is notified, since no file changed.
func (s *session) release(items []plan.Item) error {
	if len(items) == 0 {
		return nil
	}
	var o journal.Outcome
	for _, i := range items {
		s.todo.done(i.Path)
		s.dir.forgetContent(i.Path)
		o.Gone = append(o.Gone, journal.Gone{Path: i.Path})
	}
	return s.j.Append(journal.Record{Done: &o})
}
