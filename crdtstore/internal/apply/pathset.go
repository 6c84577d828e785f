package apply

import "syncagent/internal/record"

// pathSet knows which paths have slots, so that a put to a new path reads nothing: to look for rows that are not there
// is the most expensive read of the store. It holds 8 bytes of each path key in memory, some 25 MB for a million paths.
// If two paths share these bytes, that costs one needless read.
type pathSet map[[8]byte]struct{}

func (x pathSet) add(path record.Tag) { x[[8]byte(path[:])] = struct{}{} }

func (x pathSet) remove(path record.Tag) { delete(x, [8]byte(path[:])) }

func (x pathSet) has(path record.Tag) bool {
	_, ok := x[[8]byte(path[:])]
	return ok
}

// isNew reports whether the path certainly has no slots.
func (x pathSet) isNew(path record.Tag) bool { return !x.has(path) }
