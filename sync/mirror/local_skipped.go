package mirror

import (
	"errors"
	"fmt"
	"io/fs"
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

// processOwner names the user and group of this process.
var processOwner = sync.OnceValue(func() string { return ownerName(uint32(os.Geteuid()), uint32(os.Getegid())) })

// failSkipped records the failures of skipped directories. It follows each plan, which takes a directory for a path without a file.
func (s *session) failSkipped() {
	for dir, err := range s.skipped {
		switch {
		case errors.Is(err, fs.ErrPermission):
			s.todo.setFailing(dir, fmt.Sprintf("the directory cannot be read (permission denied), so its files are not published: "+
				"let %s read and enter it, or exclude it", processOwner()))
		case !errors.Is(err, tree.ErrNested):
			s.todo.setFailing(dir, fmt.Sprintf("the directory cannot be read (%s), so its files are not published: repair or exclude it", fsys.Describe(err)))
		case s.once:
			s.todo.setFailing(dir, err.Error())
		}
	}
}

// notes names the directories that have a marker.
func (all skippedDirs) notes() []string {
	var marked []string
	for _, dir := range slices.Sorted(maps.Keys(all)) {
		if errors.Is(all[dir], tree.ErrNested) {
			marked = append(marked, dir)
		}
	}
	if len(marked) == 0 {
		return nil
	}
	return []string{fmt.Sprintf("a directory with the marker %s of another mirror is not published: %s; removing the marker publishes "+
		"its files, even secret ones; exclude the directory to end this note", layout.Marker, nameSome(marked))}
}
