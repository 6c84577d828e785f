package mirror

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"sync"

	"syncagent/sync/mirror/internal/fsys"
	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/tree"
)

// A mirror that publishes skips a subdirectory that it cannot read, or that has the marker of another mirror. Every pass tries these
// again. The first kind is a failure. The second is intended, so it gets a note, and fails only a single run, which has no status.

// skippedDirs has the reason for each such directory. None lies below another.
type skippedDirs map[string]error

// covers reports whether a path lies in a skipped directory.
func (all skippedDirs) covers(path string) bool {
	for dir := layout.Parent(path); len(all) > 0 && dir != "."; dir = layout.Parent(dir) {
		if all[dir] != nil {
			return true
		}
	}
	return false
}

// skip records why the entries at a path cannot be listed. It returns the error if that concerns more than one directory.
func (s *session) skip(path string, err error) error {
	if !s.o.publishes() || path == "." || fsys.AffectsAll(err) {
		return s.todo.fail(path, err)
	}
	for above := layout.Parent(path); above != "."; above = layout.Parent(above) { // an event may name a file far below the obstacle
		if _, closed := s.dir.files().Open(above); closed != nil {
			path = above
		}
	}
	unwanted := s.filter.ExcludesAllIn(path) || s.leavesOut(path, false) // the scan enters those in case a pattern selects something there
	if !unwanted {
		s.skipped[path] = err
	}
	return nil
}

// rescanSkipped tries the skipped directories again.
func (s *session) rescanSkipped() error {
	for _, dir := range slices.Collect(maps.Keys(s.skipped)) {
		delete(s.skipped, dir)
		s.todo.mark(dir) // the plan ends its failure
		if err := s.markBelow(dir); err != nil {
			return err
		}
	}
	return nil
}

// howToRead returns the remedy for an unreadable directory. It names the user and group of this process.
var howToRead = sync.OnceValue(func() string {
	return fmt.Sprintf("let %s read and enter it, or exclude it", ownerName(uint32(os.Geteuid()), uint32(os.Getegid())))
})

// failSkipped records the failures of skipped directories. It follows each plan, which takes a directory for a path without a file.
func (s *session) failSkipped() {
	for dir, err := range s.skipped {
		switch {
		case !errors.Is(err, tree.ErrNested):
			s.todo.setFailing(dir, fmt.Sprintf("the directory cannot be read (%s), so its files are not published: %s", fsys.Describe(err), howToRead()))
		case s.once:
			s.todo.setFailing(dir, err.Error())
		}
	}
}

// skippedNotes names the directories that have a marker. It also names the unreadable ones if there are several problems, since the
// mirror's error has only the first.
func (s *session) skippedNotes() (notes []string) {
	var marked, unreadable []string
	for _, dir := range slices.Sorted(maps.Keys(s.skipped)) {
		if errors.Is(s.skipped[dir], tree.ErrNested) {
			marked = append(marked, dir)
		} else {
			unreadable = append(unreadable, dir)
		}
	}
	if len(unreadable) > 0 && len(s.reasons()) > 1 {
		notes = append(notes, fmt.Sprintf("a directory that cannot be read is not published: %s; %s", nameSome(unreadable), howToRead()))
	}
	if len(marked) > 0 {
		notes = append(notes, fmt.Sprintf("a directory with the marker %s of another mirror is not published: %s; removing the marker publishes "+
			"its files, even secret ones; exclude the directory to end this note", layout.Marker, nameSome(marked)))
	}
	return notes
}
