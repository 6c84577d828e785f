package mirror

import (
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"syncagent/sync/mirror/internal/layout"
	"syncagent/sync/mirror/internal/plan"
)

// walSuffix ends the name of the log that SQLite keeps beside an open database.
const walSuffix = "-wal"

// hazards finds files that are published although that may do harm. A nil one finds none.
type hazards struct {
	site
	shelters  map[string]string     // what shelterOf has returned in this pass
	sheltered map[string]layout.Set // by their directory, the files that other users can read on other hosts but not here
	databases layout.Set            // files that have had a log beside them since the last full pass

	privateValues layout.Set // public files whose values are private; see push_private.go
}

func newHazards(at site) *hazards {
	return &hazards{site: at, shelters: map[string]string{}, sheltered: map[string]layout.Set{}, databases: layout.Set{}, privateValues: layout.Set{}}
}

func (h *hazards) beginPass() {
	if h == nil {
		return
	}
	clear(h.shelters)
	if h.todo.isFull() {
		clear(h.sheltered)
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

// noteFile takes an item that has been examined.
func (h *hazards) noteFile(i *plan.Item) {
	if h == nil {
		return
	}
	h.noteMode(i)
	dir := layout.Parent(i.Path)
	if !i.Ignored && i.IsPublic() && h.shelterOf(dir) != "" {
		if h.sheltered[dir] == nil {
			h.sheltered[dir] = layout.Set{}
		}
		h.sheltered[dir][i.Path] = true
		return
	}
	delete(h.sheltered[dir], i.Path)
	if len(h.sheltered[dir]) == 0 {
		delete(h.sheltered, dir)
	}
}

// shelterOf returns the nearest directory, from this one up to the root, that other users cannot enter; empty: there is none.
func (h *hazards) shelterOf(dir string) string {
	shelter, known := h.shelters[dir]
	if known {
		return shelter
	}
	info, err := h.disk.Lstat(filepath.Join(h.o.Dir, dir))
	switch {
	case err == nil && info.Mode()&0o001 == 0:
		shelter = dir
	case dir != ".":
		shelter = h.shelterOf(layout.Parent(dir))
	}
	h.shelters[dir] = shelter
	return shelter
}

// notes names the first of each kind. They have no counts, because each new text is logged.
func (h *hazards) notes() (notes []string) {
	if h == nil {
		return nil
	}
	notes = h.privateNotes()
	if len(h.sheltered) > 0 {
		first := slices.Min(slices.Collect(maps.Keys(h.sheltered)))
		notes = append(notes, fmt.Sprintf("only a private directory protects some files, first in %s: its mode is not published, so every user of "+
			"other hosts may read them; chmod o-r the files, or set file_mode on all hosts", filepath.Join(h.o.Dir, first)))
	}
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
