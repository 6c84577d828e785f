package mirror

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/internal/filemode"
	"syncagent/sync/mirror/internal/layout"
)

// walSuffix ends the name of the log that SQLite keeps beside an open database.
const walSuffix = "-wal"

// hazards finds files that are published although that may do harm. A nil one finds none.
type hazards struct {
	site
	databases layout.Set // files that have had a log beside them since the last full pass

	// See push_private.go.
	closed        map[string]filemode.Closed // by directory, as of this pass
	exposed       layout.Set                 // files that other users can read on other hosts, but not here
	privateValues layout.Set                 // public files whose values are private
}

func newHazards(at site) *hazards {
	return &hazards{site: at, databases: layout.Set{}, closed: map[string]filemode.Closed{}, exposed: layout.Set{}, privateValues: layout.Set{}}
}

func (h *hazards) beginPass() {
	if h == nil {
		return
	}
	clear(h.closed)
	if h.todo.isFull() {
		clear(h.exposed)
		clear(h.databases)
		clear(h.privateValues)
	}
}

// noteName takes each path of a pass, even an excluded one: to exclude only the log does not protect a database.
func (h *hazards) noteName(path string) {
	database, isLog := strings.CutSuffix(path, walSuffix)
	if h != nil && isLog && h.filter.Takes(database) && !h.filter.LeavesOut(database, false) {
		h.databases[database] = true
	}
}

// notes names the first of each kind. They have no counts, because each new text is logged.
func (h *hazards) notes() (notes []string) {
	if h == nil {
		return nil
	}
	notes = h.privateNotes()
	for _, database := range slices.Sorted(maps.Keys(h.databases)) {
		if h.isFile(database) && h.isFile(database+walSuffix) {
			return append(notes, fmt.Sprintf("%s seems to be a live SQLite database, whose copies can be damaged or lose commits: "+
				"exclude it with its -wal and -shm files on all hosts, and publish a dump instead", database))
		}
	}
	return notes
}

func (h *hazards) isFile(path string) bool {
	info, err := h.disk.Lstat(filepath.Join(h.o.Dir, path))
	return err == nil && info.Mode().IsRegular()
}
